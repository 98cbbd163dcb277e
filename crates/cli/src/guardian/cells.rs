//! Lets a guardian end the sessions in other cells while its own cell is down.

use crate::exit::Failure;
use futures::future::{Either, join_all, select};
use kunci_client::unstable::Calls;
use kunci_types::SessionSecret;
use std::convert::Infallible;
use std::pin::pin;
use std::time::Duration;
use tokio::time::sleep;

/// The first pause before the addresses are read. It doubles up to `PAUSE_MAX`.
const PAUSE_FIRST: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// The guardian's own cell has this long to end all sessions, before the others are asked directly.
const OWN_CELL_FIRST: Duration = Duration::from_millis(200);

/// Keeps the addresses of the other cells current. A lone cluster is asked nothing.
pub(super) async fn learn_addresses(calls: &Calls, cells: &mut Vec<Vec<String>>) -> Infallible {
    let mut pause = PAUSE_FIRST;
    loop {
        sleep(pause).await;
        pause = (pause * 2).min(PAUSE_MAX);
        if calls.is_in_federation()
            && let Ok(known) = calls.cell_addresses().await
        {
            (*cells, pause) = (known.cells, PAUSE_MAX);
        }
    }
}

/// Returns the result of `through_own_cell`. If that is slow or fails, each of `others` is asked too.
pub(super) async fn end_everywhere(
    through_own_cell: impl Future<Output = Result<u64, Failure>>,
    others: impl Iterator<Item = Calls>,
    secret: &SessionSecret,
) -> Result<u64, Failure> {
    let directly = async {
        sleep(OWN_CELL_FIRST).await;
        join_all(others.map(|calls| async move { calls.end_guarded(secret).await })).await;
    };
    match select(pin!(through_own_cell), pin!(directly)).await {
        Either::Left((Ok(count), _)) => Ok(count),
        Either::Left((failed, directly)) => {
            directly.await;
            failed
        }
        Either::Right(((), through_own_cell)) => through_own_cell.await,
    }
}
