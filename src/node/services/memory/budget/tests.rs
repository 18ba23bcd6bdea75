use super::*;

const MIB: usize = 1024 * 1024;

fn accounts<const N: usize>(limit_bytes: usize) -> (Arc<ClientBudget>, [Account; N]) {
    let budget = Arc::new(ClientBudget::with_limit(limit_bytes));
    let accounts = std::array::from_fn(|id| Account::new(&budget, ClientId(id as u64)));
    (budget, accounts)
}

#[test]
fn the_larger_of_held_and_reserved_is_charged_until_the_account_is_dropped() {
    let (budget, [mut account]) = accounts(16 * MIB);
    account.hold(MIB, 0);
    assert!(account.reserve(3 * MIB, true));
    assert_eq!(budget.used_bytes(), 3 * MIB);
    account.hold(4 * MIB, 0);
    assert_eq!(budget.used_bytes(), 4 * MIB);
    assert!(!account.reserve(20 * MIB, true));
    drop(account);
    assert_eq!((budget.used_bytes(), budget.next_waiter()), (0, None));
}

#[test]
fn only_one_connection_at_a_time_exceeds_the_budget() {
    let (_budget, [mut first, mut second]) = accounts(8 * MIB);
    for account in [&mut first, &mut second] {
        account.hold(4 * MIB, 0);
        assert!(!account.reserve(12 * MIB, true));
    }
    assert!(first.grant(), "both wait for the other, so one must be let through");
    first.end_overdraft();
    assert!(!second.grant(), "the first is still receiving");
    first.release();
    assert!(!second.grant(), "the first has not sent its reply");
    first.end_overdraft();
    assert!(second.grant());
}

#[test]
fn a_small_reservation_overtakes_large_ones() {
    let (_budget, [mut holder, mut large, mut medium, mut small]) = accounts(16 * MIB);
    holder.hold(12 * MIB, 0);
    assert!(!large.reserve(4 * MIB, true));
    assert!(!medium.reserve(MIB, true), "it would fit, but must queue");
    assert!(small.reserve(MIB / 4, true));
}

#[test]
fn turns_go_to_the_smallest_the_oldest_and_the_newest() {
    let (budget, [mut waiting @ .., mut holder]) = accounts::<6>(32 * MIB);
    holder.hold(32 * MIB, 0);
    for (account, mib) in waiting.iter_mut().zip([4, 1, 1, 4, 4]) {
        assert!(!account.reserve(mib * MIB, true));
    }
    holder.hold(0, 0);
    let grant_next = || {
        let id = usize::try_from(budget.next_waiter()?.0).expect("a small number");
        waiting[id].grant().then_some(id)
    };
    assert_eq!(std::iter::from_fn(grant_next).collect::<Vec<_>>(), [2, 0, 4, 1, 3]);
}

#[test]
fn pipelines_that_queue_again_do_not_bury_a_new_request() {
    let (budget, [mut new, mut pipelines @ .., mut holder]) = accounts::<8>(32 * MIB);
    holder.hold(32 * MIB, 0);
    let (earlier, later) = pipelines.split_at_mut(3);
    earlier.iter_mut().for_each(|account| assert!(!account.reserve(MIB, false)));
    assert!(!new.reserve(4 * MIB, true));
    later.iter_mut().for_each(|account| assert!(!account.reserve(MIB, false)));
    holder.hold(0, 0);
    for _ in 0..2 {
        let id = usize::try_from(budget.next_waiter().expect("some wait").0);
        assert!(pipelines[id.expect("a small number") - 1].grant());
    }
    assert_eq!(budget.next_waiter(), Some(ClientId(0)));
}

#[test]
fn a_value_is_charged_once_for_all_replies() {
    let (budget, []) = accounts(16 * MIB);
    let value = Bytes::from(vec![0; MIB]);
    let equal = Bytes::from(vec![0; MIB]);
    let [first, second, third] = [&value, &value.clone(), &equal].map(|it| budget.charge_value(it));
    assert_eq!(budget.used_bytes(), 2 * MIB);
    drop((first, third));
    assert_eq!(budget.used_bytes(), MIB);
    drop(second);
    assert_eq!(budget.used_bytes(), 0);
}

#[test]
fn the_small_share_outlasts_an_exceeded_budget_and_is_itself_limited() {
    let (budget, [mut large, mut reader, mut small @ .., mut late]) = accounts::<7>(16 * MIB);
    large.hold(40 * MIB, 0);
    reader.hold(0, MIB);
    assert!(!reader.reserve(MIB / 4, false), "the values in its replies make it large");
    small.iter_mut().for_each(|account| assert!(account.reserve(MIB / 2, true)));
    assert!(!late.reserve(MIB / 2, true));
    assert!(!late.grant_if_free());
    small[0].release();
    assert_eq!(budget.small_waiter(), Some(ClientId(6)));
    assert!(late.grant_if_free());
    assert_eq!(budget.small_waiter(), None);
}

#[test]
fn new_requests_go_first_after_a_connection_has_read_ahead_on_the_overdraft() {
    const LIMIT_BYTES: usize = 8 << 20;
    let budget = Arc::new(ClientBudget::with_limit(LIMIT_BYTES));
    let waiting = |id, is_new| {
        let mut account = Account::new(&budget, ClientId(id));
        assert!(!account.reserve(LIMIT_BYTES, is_new));
        account
    };
    let mut holder = waiting(1, false);
    assert!(holder.grant() && holder.read_ahead_on_overdraft());
    let accounts = [waiting(2, false), waiting(3, true), waiting(4, true)];
    drop(holder);
    let [oldest, first, second] = accounts;
    for (id, mut account) in [(3, first), (4, second), (2, oldest)] {
        assert_eq!(budget.next_waiter(), Some(ClientId(id)));
        assert!(account.grant());
    }
}
