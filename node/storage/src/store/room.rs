//! What a disk that fills up may still take. A store that is full to the last byte could not even delete: for that a
//! part of the disk stays free.

/// What there is room for.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub enum Room {
    /// Everything.
    #[default]
    Enough,
    /// What is under way. Nobody should begin to write a new object.
    Short,
    /// Only what gives room back, and what the node needs to go on: deletes, promises, what is there already.
    Scarce,
}

impl Room {
    /// After this one, with so many bytes free on the disk, of which `reserve` are to stay free; and with so many given
    /// back within the store's own file, which does not shrink by that.
    ///
    /// It takes more to come out of a shortage than to get into it, so that the room that each checkpoint takes and
    /// gives does not show.
    pub(super) fn next(self, free: u64, given_back: u64, reserve: u64) -> Self {
        let (enough, enough_back) = match self {
            Self::Enough => (reserve, (reserve / 32).max(1)),
            Self::Short | Self::Scarce => (reserve + reserve / 4, (reserve / 16).max(1)),
        };
        // What was given back serves the next checkpoints, which need less of the disk then.
        let (is_enough_back, scarce) =
            if given_back >= enough_back { (true, reserve / 8) } else { (false, reserve / 2) };
        match () {
            () if free < scarce => Self::Scarce,
            () if free >= enough || is_enough_back => Self::Enough,
            () => Self::Short,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_that_fills_up_takes_less_and_less() {
        let next = |room: Room, free| room.next(free, 0, 1000);
        assert_eq!([2000, 1000, 999, 500, 499].map(|free| next(Room::Enough, free)), {
            use Room::*;
            [Enough, Enough, Short, Short, Scarce]
        });
        assert_eq!([1249, 1250].map(|free| next(Room::Short, free)), [Room::Short, Room::Enough]);
        assert_eq!([499, 500].map(|free| next(Room::Scarce, free)), [Room::Scarce, Room::Short]);
    }

    #[test]
    fn what_was_deleted_within_the_file_can_be_written_again() {
        assert_eq!([61, 62].map(|back| Room::Short.next(900, back, 1000)), [Room::Short, Room::Enough]);
        assert_eq!([31, 30].map(|back| Room::Enough.next(900, back, 1000)), [Room::Enough, Room::Short]);
        assert_eq!([124, 125].map(|free| Room::Scarce.next(free, 1000, 1000)), [Room::Scarce, Room::Enough]);
    }

    #[test]
    fn without_a_reserve_only_the_disk_itself_refuses() {
        assert_eq!(Room::Enough.next(0, 0, 0), Room::Enough);
    }
}
