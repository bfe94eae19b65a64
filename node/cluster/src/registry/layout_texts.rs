//! Layouts with their texts, of late: a node meets the same one in its data folder, in the registry and from each peer,
//! and it has a thousand lines.

use std::collections::VecDeque;
use std::sync::Arc;

use holdfast_core::error::Invalid;
use holdfast_core::placement::Layout;
use parking_lot::Mutex;

use super::layout_json::{decode_layout, encode_layout};

/// The layout in force, the one before, and what is being taken: some 100 KiB each.
const KEPT_MAX: usize = 4;

/// A layout and a text belong together whoever asks, so one list serves all.
static LATELY: Lately = Lately(Mutex::new(VecDeque::new()));

/// The layout from its JSON, checked. See [`decode_layout`].
pub fn layout_of(json: &str) -> Result<Arc<Layout>, Invalid> {
    LATELY.layout_of(json)
}

/// The layout's JSON: what it was read from, if that is not long ago. See [`encode_layout`].
pub fn text_of(layout: &Arc<Layout>) -> Result<Arc<str>, Invalid> {
    LATELY.text_of(layout)
}

/// The last that was met comes first.
struct Lately(Mutex<VecDeque<(Arc<str>, Arc<Layout>)>>);

impl Lately {
    fn layout_of(&self, json: &str) -> Result<Arc<Layout>, Invalid> {
        if let Some((_, layout)) = self.find(|(text, _)| **text == *json) {
            return Ok(layout);
        }
        let layout = Arc::new(decode_layout(json)?);
        self.keep(json.into(), layout.clone());
        Ok(layout)
    }

    fn text_of(&self, layout: &Arc<Layout>) -> Result<Arc<str>, Invalid> {
        if let Some((text, _)) = self.find(|(_, known)| Arc::ptr_eq(known, layout)) {
            return Ok(text);
        }
        let text: Arc<str> = encode_layout(layout)?.into();
        self.keep(text.clone(), layout.clone());
        Ok(text)
    }

    fn find(&self, is_it: impl Fn(&(Arc<str>, Arc<Layout>)) -> bool) -> Option<(Arc<str>, Arc<Layout>)> {
        let mut lately = self.0.lock();
        let found = lately.iter().position(is_it)?;
        let it = lately.remove(found)?;
        lately.push_front(it.clone());
        Some(it)
    }

    fn keep(&self, text: Arc<str>, layout: Arc<Layout>) {
        let mut lately = self.0.lock();
        lately.truncate(KEPT_MAX - 1);
        lately.push_front((text, layout));
    }
}

#[cfg(test)]
mod tests {
    use holdfast_core::ids::{NodeId, Partition};
    use holdfast_core::placement::{Member, PartitionLayout};
    use holdfast_core::term::ConfigVersion;

    use super::*;

    fn layout(version: u64) -> Layout {
        let id = NodeId(7 << 100);
        let place = PartitionLayout::new(ConfigVersion(1), vec![id]);
        Layout {
            cluster: 5,
            version,
            replication: 1,
            code: None,
            paused: false,
            queued: [].into(),
            nodes: [(id, Member { zone: "a".into(), capacity: 9, leaving: None })].into(),
            partitions: vec![place; usize::from(Partition::COUNT)],
        }
    }

    #[test]
    fn a_layout_is_read_once_while_it_is_not_long_ago() {
        let lately = Lately(Mutex::default());
        let texts: Vec<_> =
            (1..).take(KEPT_MAX + 1).map(|version| encode_layout(&layout(version)).unwrap()).collect();
        let first = lately.layout_of(&texts[0]).unwrap();
        for (version, text) in (1..).zip(&texts) {
            let read = lately.layout_of(text).unwrap();
            assert_eq!(*read, layout(version));
            assert!(Arc::ptr_eq(&read, &lately.layout_of(text).unwrap()));
            assert_eq!(*lately.text_of(&read).unwrap(), **text);
        }
        assert!(!Arc::ptr_eq(&first, &lately.layout_of(&texts[0]).unwrap()), "no more than so many are kept");
        assert_eq!(*lately.text_of(&first).unwrap(), *texts[0]);
        assert!(lately.layout_of("{}").is_err());
    }
}
