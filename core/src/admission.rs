//! What each account may hold of a shared budget, and who is served next.
//!
//! An account may grow while it holds no more than a fixed multiple of what stays free (dynamic thresholds: Choudhury and
//! Hahne, 1998). So one account cannot fill a budget, each further one leaves less to all of them, and a newcomer is served
//! as long as its request fits at all.

use alloc::collections::{BTreeMap, VecDeque};

/// Whom a request is charged to.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Account {
    /// A user, an anonymous address or the holder of a signed URL. Alone it gets a fifth of a budget.
    Limited(u128),
    /// An access key, or an address on an open cluster. Alone it gets three quarters.
    Trusted(u128),
}

/// Names one waiting request.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Ticket(u64);

/// One budget, in bytes.
#[derive(Debug)]
pub struct Shares {
    capacity: usize,
    /// The sum of `by_account`. Only [`Self::force`] takes it over the capacity.
    held: usize,
    /// Without zeros.
    by_account: BTreeMap<Account, usize>,
    /// Each account's waiting requests, the oldest first. No queue is empty.
    waiting: BTreeMap<Account, VecDeque<(Ticket, usize)>>,
    tickets: u64,
}

impl Shares {
    /// With nothing held.
    pub fn new(capacity: usize) -> Self {
        Self { capacity, held: 0, by_account: BTreeMap::new(), waiting: BTreeMap::new(), tickets: 0 }
    }

    /// The size of the budget.
    pub fn capacity(&self) -> usize {
        self.capacity
    }

    /// What all accounts hold.
    pub fn held(&self) -> usize {
        self.held
    }

    /// Takes `bytes` for a new request, unless they exceed the account's share or its earlier requests wait.
    pub fn take(&mut self, account: Account, bytes: usize) -> bool {
        !self.waiting.contains_key(&account) && self.grow(account, bytes)
    }

    /// Takes `bytes` for a request that was admitted before, unless they exceed the account's share.
    pub fn grow(&mut self, account: Account, bytes: usize) -> bool {
        let fits = self.fits(account, bytes);
        if fits {
            self.force(account, bytes);
        }
        fits
    }

    /// Counts bytes that are in memory already.
    pub fn force(&mut self, account: Account, bytes: usize) {
        if bytes > 0 {
            self.held += bytes;
            *self.by_account.entry(account).or_default() += bytes;
        }
    }

    /// Gives bytes back. Call [`Self::serve`] afterwards.
    pub fn release(&mut self, account: Account, bytes: usize) {
        if bytes == 0 {
            return;
        }
        self.held -= bytes;
        let held = self.by_account.get_mut(&account).expect("an account releases only what it holds");
        *held -= bytes;
        if *held == 0 {
            self.by_account.remove(&account);
        }
    }

    /// Queues a request that [`Self::take`] has refused.
    pub fn enqueue(&mut self, account: Account, bytes: usize) -> Ticket {
        self.tickets += 1;
        self.waiting.entry(account).or_default().push_back((Ticket(self.tickets), bytes));
        Ticket(self.tickets)
    }

    /// Removes a request from the queue. `false`: it was served, and holds its bytes. Call [`Self::serve`] afterwards.
    pub fn cancel(&mut self, account: Account, ticket: Ticket) -> bool {
        let Some(queue) = self.waiting.get_mut(&account) else { return false };
        let Ok(at) = queue.binary_search_by_key(&ticket, |(ticket, _)| *ticket) else { return false };
        queue.remove(at);
        if queue.is_empty() {
            self.waiting.remove(&account);
        }
        true
    }

    /// Grants the oldest request of the account that holds least, among those whose oldest request fits.
    pub fn serve(&mut self) -> Option<Ticket> {
        let oldest = self.waiting.iter().filter_map(|(account, queue)| Some((*account, *queue.front()?)));
        let (account, (ticket, bytes)) =
            oldest
                .filter(|(account, (_, bytes))| self.fits(*account, *bytes))
                .min_by_key(|(account, (ticket, _))| (self.held_by(*account), *ticket))?;
        self.cancel(account, ticket);
        self.force(account, bytes);
        Some(ticket)
    }

    fn held_by(&self, account: Account) -> usize {
        self.by_account.get(&account).copied().unwrap_or(0)
    }

    fn fits(&self, account: Account, bytes: usize) -> bool {
        let Some(free) = self.capacity.checked_sub(self.held.saturating_add(bytes)) else { return false };
        self.held_by(account)
            <= match account {
                Account::Limited(_) => free / 4,
                Account::Trusted(_) => free.saturating_mul(3),
            }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fill(shares: &mut Shares, account: Account) -> usize {
        (0..).take_while(|_| shares.take(account, 1)).count()
    }

    #[test]
    fn one_account_gets_its_share_and_many_leave_some_to_a_newcomer() {
        assert_eq!(fill(&mut Shares::new(1000), Account::Limited(0)), 200);
        assert_eq!(fill(&mut Shares::new(1000), Account::Trusted(0)), 750);
        let mut shares = Shares::new(1000);
        for greedy in 0..15 {
            fill(&mut shares, Account::Limited(greedy));
        }
        assert!(shares.take(Account::Limited(99), 10));
    }

    #[test]
    fn the_account_that_holds_least_is_served_first_and_each_in_its_order() {
        let (mut shares, [ann, bob, eve]) = (Shares::new(100), [1, 2, 3].map(Account::Limited));
        shares.force(ann, 1);
        shares.force(eve, 99);
        let [first, second, of_bob] = [ann, ann, bob].map(|account| shares.enqueue(account, 5));
        assert_eq!(shares.serve(), None);
        shares.release(eve, 99);
        assert!(!shares.take(ann, 1), "a new request does not pass its account's queue");
        assert_eq!([(); 4].map(|()| shares.serve()), [Some(of_bob), Some(first), Some(second), None]);
        assert_eq!(shares.held(), 16);
    }

    #[test]
    fn a_cancelled_request_holds_nothing_and_blocks_nobody() {
        let (mut shares, ann) = (Shares::new(100), Account::Limited(1));
        let [large, small] = [101, 1].map(|bytes| shares.enqueue(ann, bytes));
        assert_eq!(shares.serve(), None);
        assert!(shares.cancel(ann, large));
        assert_eq!(shares.serve(), Some(small));
        assert!(!shares.cancel(ann, small));
        assert_eq!(shares.held(), 1);
    }
}
