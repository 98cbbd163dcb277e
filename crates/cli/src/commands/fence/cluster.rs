//! Checks that a fence has stored no tokens of another cluster.
//!
//! A cluster grants no token above its revision. If a fence keeps a larger one, the token comes from another cluster, for
//! example from the lost one that this cluster replaces. The fence then refuses the new cluster's holders and admits the old
//! one's.

use crate::cluster::federation;
use crate::cluster::target::SecurityArgs;
use crate::cluster::target::Target;
use crate::exit::Failure;
use clap::Args;
use kunci_api::wire::TOKEN_FLOOR_MAX;
use kunci_types::Revision;
use std::time::Duration;

/// The cluster that grants the tokens of a fence.
#[derive(Debug, Args)]
pub(super) struct ComparedCluster {
    /// The nodes of the cluster that grants the tokens, such as 127.0.0.1:7400. With this option, the check also
    /// reports stored tokens that come from another cluster.
    #[arg(long, value_name = "ADDRESSES", env = "KUNCI_ENDPOINTS")]
    endpoints: Option<String>,
    #[command(flatten)]
    security: SecurityArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ClusterRevision(u64);

impl ComparedCluster {
    /// Whether a cluster was named.
    pub(super) fn is_named(&self) -> bool {
        self.endpoints.is_some()
    }

    /// The error message if a cluster was named that can't have granted the fence's token `kept`.
    pub(super) fn fault(&self, kept: u64) -> Result<Option<String>, Failure> {
        let Some(endpoints) = &self.endpoints else { return Ok(None) };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| Failure::usage(format!("start the runtime: {error}")))?;
        // Every response of the leader to a read contains the revision, so it doesn't matter what is read.
        runtime.block_on(async {
            let calls = Target::find(Some(endpoints), None)?.with(&self.security).calls(Duration::ZERO)?;
            let mut revision = calls.cluster().policy().await?.revision;
            if revision < kept && calls.is_in_federation() {
                // Another cell may have granted it.
                for cell in federation::read(&calls).await?.cells {
                    revision = revision.max(calls.in_cell(&cell.name).cluster().policy().await?.revision);
                }
            }
            Ok(ClusterRevision(revision).fault(kept))
        })
    }
}

impl ClusterRevision {
    /// The error message if the fence's token `kept` is above this revision, so that this cluster can't have granted it.
    fn fault(self, kept: u64) -> Option<String> {
        let Self(revision) = self;
        // A holder of the other cluster may have a larger token, which the fence hasn't seen.
        let floor = kept.saturating_add(Revision::MARGIN);
        let raise = if floor <= TOKEN_FLOOR_MAX {
            format!("run `kunci token-floor {floor}`, or ")
        } else {
            String::new()
        };
        (kept > revision).then(|| {
            format!(
                "token {kept} is kept, and the cluster has given out none above {revision}: the fence remembers another \
                 cluster, and refuses this one's holders; {raise}let the fence forget \
                 (docs/fencing.md#a-cluster-that-was-formed-anew)"
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_that_the_cluster_has_not_given_out_is_of_another_one() {
        assert_eq!(ClusterRevision(7).fault(7), None);
        assert!(ClusterRevision(7).fault(8).unwrap().starts_with("token 8 is kept"));
    }

    #[test]
    fn the_advised_floor_is_above_tokens_that_the_fence_has_not_seen() {
        let advice = ClusterRevision(7).fault(8).unwrap();
        assert!(advice.contains("`kunci token-floor 1099511627784`"), "{advice}");
    }

    #[test]
    fn no_floor_is_advised_that_a_cluster_would_refuse() {
        let advice = ClusterRevision(7).fault(TOKEN_FLOOR_MAX).unwrap();
        assert!(advice.contains("holders; let the fence forget"), "{advice}");
    }
}
