//! The table of conditions that `kunci doctor` and `kunci cluster status` report.
//!
//! A test fails if an alert rule has no row. An error in a node's log needs none: the row `logged_error` reports all that have no
//! row of their own.

#[cfg(test)]
mod tests;

use super::finding::{ASK_AGAIN, DoctorFinding};
use super::observe::{Depth, ObservedCluster, ObservedNode};
use super::{cluster, nodes};
use crate::text::duration::human;
use ConditionCheck::{Cluster, Logged, Many, Node, OtherErrors, OtherReasons, Reasons};
use ConditionSeverity::{Alert, Fault, Risk};
use kunci_api::wire::{LoggedErrorBody, NoticeBody, VerdictBody, VerdictReason};

struct Condition {
    /// The finding's kind, and the `condition` under which a node logs it.
    kind: &'static str,
    severity: ConditionSeverity,
    check: ConditionCheck,
    /// When it is reported, for the table in docs/on-call.md.
    #[cfg_attr(not(test), expect(dead_code, reason = "only the test that writes the page reads it"))]
    when: &'static str,
    advice: &'static str,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ConditionSeverity {
    /// A fault that has this rule in deploy/prometheus, with the same limits.
    Alert(&'static str),
    /// A fault without a rule.
    Fault,
    /// Only `kunci doctor` reports it.
    Risk,
}

/// How a condition is detected. The functions return what they have found.
enum ConditionCheck {
    /// The verdict gives one of these reasons for granting no lock.
    Reasons(&'static [VerdictReason]),
    /// The verdict gives a reason that has no row.
    OtherReasons,
    Cluster(fn(&ObservedCluster) -> Option<String>),
    Many(fn(&ObservedCluster) -> Vec<String>),
    Node(fn(&ObservedNode) -> Option<String>),
    /// A node has logged it, and not its end.
    Logged,
    /// A node has logged an error that has no row.
    OtherErrors,
}

const NOT_GRANTING: &str = "KunciNotGranting";
const USE_LATER_RELEASE: &str = "run this command of the node's own release, which knows what to do";
/// Replaces advice that can't be followed now.
const AFTER_LEADER: &str =
    "first bring back a leader, as the first finding says, and then run the command again";
/// A part of each advised command that works while no node leads.
const WITHOUT_LEADER: [&str; 6] =
    [" --data ", " backup restore", " audit ", " cert ", " config ", " server "];

const CONDITIONS: &[Condition] = &[
    Condition {
        kind: "members",
        severity: Alert("KunciNoLeader"),
        check: Reasons(&[VerdictReason::NoQuorum]),
        when: "No lock is granted, because too few voters reach each other.",
        advice: VerdictReason::NO_QUORUM_ADVICE,
    },
    Condition {
        kind: "members",
        severity: Alert("KunciNoLeader"),
        check: Reasons(&[VerdictReason::NoLeader]),
        when: "No lock is granted, because no node leads yet.",
        advice: "start the members that are down, with their data, and run the command again in a few seconds",
    },
    Condition {
        kind: "members",
        severity: Alert(NOT_GRANTING),
        check: Reasons(&[VerdictReason::NoCluster]),
        when: "No node among the endpoints belongs to a cluster.",
        advice: "if other nodes have a cluster, name them in --endpoints; if these had one, mount their volumes, or see \
                 docs/lost-quorum.md; only if all nodes are new, run `kunci cluster form --admin-token-file FILE` with all \
                 nodes in --endpoints",
    },
    Condition {
        kind: "members",
        severity: Alert(NOT_GRANTING),
        check: Reasons(&[VerdictReason::Removed]),
        when: "The asked node was removed from its cluster, and no member among the endpoints answers.",
        advice: "stop this node, and ask a member",
    },
    Condition {
        kind: "cell_unconfirmed",
        severity: Alert(NOT_GRANTING),
        check: Reasons(&[VerdictReason::CellUnconfirmed]),
        when: "No lock is granted, because the asked node's cell was restored, replaced or given up.",
        advice: "`kunci cells` shows what the cell waits for; see docs/cells.md",
    },
    Condition {
        kind: "storage_low",
        severity: Alert(NOT_GRANTING),
        check: Reasons(&[VerdictReason::StorageLow]),
        when: "No lock is granted, because the leader's disk is nearly full, or the disks of half of the voters are.",
        advice: "free some space on these nodes; no restart is needed",
    },
    Condition {
        kind: "closed",
        severity: Alert(NOT_GRANTING),
        check: Reasons(&[VerdictReason::Closed]),
        when: "No lock is granted, because an operator or a restore has closed every resource.",
        advice: "`kunci open --all` ends that; after a restore, run it only if you know that no old holder still works, and for a cell add `--cell NAME`",
    },
    Condition {
        kind: "over_limit",
        severity: Alert(NOT_GRANTING),
        check: Reasons(&[VerdictReason::OverLimit]),
        when: "No lock is granted, because `leasesMax` or `stateBytesMax` leaves no room for any client.",
        advice: "stop the clients that hold too much, or raise the limit with `kunci policy`",
    },
    Condition {
        kind: "not_granting",
        severity: Alert(NOT_GRANTING),
        check: OtherReasons,
        when: "No lock is granted, for a reason that only the node's later release knows.",
        advice: USE_LATER_RELEASE,
    },
    Condition {
        kind: "members",
        severity: Fault,
        check: Many(cluster::cut_off),
        when: "A member knows no leader, although another member leads.",
        advice: "check that it and the leader reach each other's peer addresses",
    },
    Condition {
        kind: "members",
        severity: Alert("KunciNodeDown"),
        check: Many(cluster::down_in_quorum),
        when: "A member of a quorum cluster is silent, or its disk doesn't answer.",
        advice: "start it, or read in its log why the others don't hear it; `kunci cluster replace ID PEER` replaces a lost \
                 machine",
    },
    Condition {
        kind: "members",
        severity: Alert("KunciNodeDown"),
        check: Many(cluster::down_in_priority),
        when: "A node of a priority cluster is silent, or its disk doesn't answer.",
        advice: "start it, or read in its log why the others don't hear it; if its machine is lost, start an empty node at its \
                 peer address, which joins by itself",
    },
    Condition {
        kind: "old_data",
        severity: Fault,
        check: Logged,
        when: "In the last hour, the leader has found that a member lacks log entries that it had stored.",
        advice: "the member gets the entries again, but a second such start could lose locks: find out what has set its data \
                 back, such as a disk image or a snapshot of its machine; unless you can rule that out from now on, move it to \
                 another machine with `kunci cluster replace ID PEER`",
    },
    Condition {
        kind: "data_lost",
        severity: Fault,
        check: Node(nodes::data_lost),
        when: "A voter of a quorum cluster runs with an empty data directory.",
        advice: "mount its volume and restart it, or take it in anew with `kunci cluster repair --after 0s`",
    },
    Condition {
        kind: "members",
        severity: Risk,
        check: Many(cluster::of_quorum),
        when: "A quorum cluster has fewer than three voters, an even number of voters, or two voters in \
               one zone. Or a member is joining or leaving, an upgrade is unfinished, or only some members \
               require TLS or authentication.",
        advice: "aim at three or five healthy voters with the same release and settings, each in a zone of its own; `kunci \
                 cluster add PEER` adds one",
    },
    Condition {
        kind: "members",
        severity: Risk,
        check: Many(cluster::of_priority),
        when: "A priority cluster has all nodes in one zone, or has changed its leader 100 times in 24 \
               hours. Or an upgrade is unfinished, or only some members require TLS or authentication.",
        advice: "aim at two or more healthy nodes, in different zones and on a steady network; see docs/availability.md",
    },
    Condition {
        kind: "members",
        severity: Risk,
        check: Node(nodes::without_zone),
        when: "A node has no zone, and isn't the only member.",
        advice: "restart it as `kunci server --zone NAME`, or with `zone` in its settings",
    },
    Condition {
        kind: "not_checked",
        severity: Fault,
        check: Node(nodes::unreached),
        when: "A member doesn't answer this command at its client address, or refuses it. The finding \
               gives the reason.",
        advice: ASK_AGAIN,
    },
    Condition {
        kind: "not_checked",
        severity: Risk,
        check: Cluster(cluster::locks_unread),
        when: "The leases and queues can't be read, for example without a leader or without the right \
               `read`.",
        advice: ASK_AGAIN,
    },
    Condition {
        kind: "states_differ",
        severity: Alert("KunciStatesDiffer"),
        check: Node(nodes::state_differs),
        when: "A node's state differed from another member's in the last 10 minutes.",
        advice: "start any member that is down, so that a majority can stop the wrong one",
    },
    Condition {
        kind: "two_leaders",
        severity: Alert("KunciTwoLeaders"),
        check: Cluster(cluster::two_leaders),
        when: "Two nodes of a priority cluster led at once in the last 10 minutes.",
        advice: "notify the owners of the leases that the audit log shows as forced",
    },
    Condition {
        kind: "disk_full",
        severity: Alert("KunciDiskFull"),
        check: Node(nodes::disk_full),
        when: "A node's disk has less free space than its reserve of 64 MiB.",
        advice: "free some space; no restart is needed",
    },
    Condition {
        kind: "disk_filling",
        severity: Alert("KunciDiskFilling"),
        check: Node(nodes::disk_filling),
        when: "A node's disk has less than 8 times the reserve free (512 MiB). Or it has less than 256 \
               times the reserve (16 GiB), and will be full in four hours at the pace of the last 30 \
               minutes.",
        advice: "free some space, or find out what fills the disk",
    },
    Condition {
        kind: "disk",
        severity: Alert("KunciFsyncSlow"),
        check: Node(nodes::syncs_slow),
        when: "More than 1 in 100 of a node's syncs in the last minute took over 100 ms, or one sync has \
               lasted over a second.",
        advice: "look for other load on its disk; if it leads other members, run `kunci cluster transfer`",
    },
    Condition {
        kind: "disk",
        severity: Risk,
        check: Node(nodes::disk_slow),
        when: "The 99th percentile of a node's syncs since its start is above 50 ms, after at least 100 \
               syncs.",
        advice: "give the data directory a faster disk, or one that nothing else writes to",
    },
    Condition {
        kind: "certificate",
        severity: Alert("KunciCertificateEnding"),
        check: Node(nodes::certificate),
        when: "A node's certificate expires in less than 14 days, or has expired.",
        advice: "run `kunci cert renew` where ca.key is, and copy the files as it says",
    },
    Condition {
        kind: "access_token",
        severity: Alert("KunciAccessTokenEnding"),
        check: Many(cluster::tokens_ending),
        when: "An access token ends in less than 14 days. A caller with the right `access` sees the next 5, with their callers.",
        advice: "give its program another one with `kunci access token new CALLER`, and then run `kunci access token remove ID`",
    },
    Condition {
        kind: "warning",
        severity: Fault,
        check: Many(cluster::unknown_warnings),
        when: "The asked node has a warning that only its later release knows.",
        advice: USE_LATER_RELEASE,
    },
    Condition {
        kind: "authorities",
        severity: Fault,
        check: Cluster(cluster::authorities_differ),
        when: "The members trust different certificate authorities, or no trusted authority has signed the \
               certificates of all members.",
        advice: "copy the current TLS files to every node before you go on, or the next step of a change \
                 of the authority may cut a node off; see docs/secure-cluster.md",
    },
    Condition {
        kind: "tls_files",
        severity: Fault,
        check: Logged,
        when: "A node can't use its changed TLS files, and goes on with those that it read before.",
        advice: "don't restart it; where ca.key is, run the command that the error names, or else `kunci cert renew`, and \
                 copy the files",
    },
    Condition {
        kind: "certificate_names",
        severity: Fault,
        check: Logged,
        when: "A node's certificate doesn't cover the address that the node advertises.",
        advice: "where ca.key is, run the command that the error names, and copy the files as it says",
    },
    Condition {
        kind: "settings",
        severity: Fault,
        check: Logged,
        when: "A node got HUP, and refused its changed settings.",
        advice: "correct them until `kunci config check` accepts them, and send HUP again: the node wouldn't start with them",
    },
    Condition {
        kind: "audit_log",
        severity: Fault,
        check: Logged,
        when: "A node can't write its audit log.",
        advice: "give the audit log's directory 128 MiB of free space, and let the node's account write there",
    },
    Condition {
        kind: "logged_error",
        severity: Fault,
        check: OtherErrors,
        when: "A node has logged any other error.",
        advice: "see \"What the log says\" in docs/on-call.md; an error is reported for an hour",
    },
    Condition {
        kind: "leader_changes",
        severity: Alert("KunciLeaderFlapping"),
        check: Cluster(cluster::leader_changes),
        when: "The leader changed more than 3 times in the last 10 minutes.",
        advice: "unless you caused them, look for a node that stalls, or for packet loss",
    },
    Condition {
        kind: "renewals_failing",
        severity: Alert("KunciRenewalsFailing"),
        check: Cluster(cluster::renewals_failing),
        when: "More than 1 in 20 renewals failed in the last minute.",
        advice: "check the leader and the disks first, and then find out what makes the holders late",
    },
    Condition {
        kind: "leases_expiring",
        severity: Alert("KunciLeasesExpiring"),
        check: Cluster(cluster::leases_expiring),
        when: "A lease expired in the last minute.",
        advice: "`kunci audit --kind expired` names the owners: check that they run, and renew",
    },
    Condition {
        kind: "queue_growing",
        severity: Alert("KunciQueueGrowing"),
        check: Cluster(cluster::queues_growing),
        when: "More than 100 requests wait, not counting the standbys of jobs, and the queues grew by more than 20 in 30 s.",
        advice: "`kunci top` shows the longest queues, and their holders",
    },
    Condition {
        kind: "jobs",
        severity: Alert("KunciJobNeedsAttention"),
        check: Cluster(cluster::jobs_need_attention),
        when: "A job has failed, hangs or is overdue.",
        advice: "`kunci jobs --attention` names them",
    },
    Condition {
        kind: "apply_lag",
        severity: Alert("KunciApplyLag"),
        check: Many(cluster::apply_lag),
        when: "A node has more than 1000 log entries to apply, or is more than 5000 entries behind another \
               member.",
        advice: "unless it has just started, check its processor, its disk and its connection to the leader",
    },
    Condition {
        kind: "fencing_rejections",
        severity: Alert("KunciFencingRejections"),
        check: Cluster(cluster::fencing_rejections),
        when: "A fence reported a refused write in the last 5 minutes.",
        advice: "the nodes' logs name the resources: notify the owners of those jobs",
    },
    Condition {
        kind: "clock",
        severity: Alert("KunciClocksDisagree"),
        check: Node(nodes::clock),
        when: "A node's clocks ran at different speeds for more than 20 minutes, either within the last 30 \
               minutes or as more than a tenth of its uptime.",
        advice: "look at `chronyc tracking`; restart or move a virtual machine whose frequency is far off",
    },
    Condition {
        kind: "backup",
        severity: Alert("KunciBackupOld"),
        check: Cluster(cluster::backups),
        when: "No node has sent a backup, or has been started, for 26 hours.",
        advice: "run `kunci backup save FILE` each night; deploy/systemd has a timer",
    },
    Condition {
        kind: "wall_clock",
        severity: Risk,
        check: Cluster(cluster::wall_clocks_differ),
        when: "The wall clocks of two nodes differ by more than 30 s.",
        advice: "compare `date -u` on the nodes, and repair the wrong one's time daemon; jobs go by the clocks of a majority",
    },
    Condition {
        kind: "open_files",
        severity: Risk,
        check: Node(nodes::open_files),
        when: "A node's limit of open files is below its connection limits plus 256.",
        advice: "raise the hard limit (LimitNOFILE= of systemd, --ulimit nofile= of a container), or lower the settings that \
                 end in connections_max",
    },
    Condition {
        kind: "swap",
        severity: Risk,
        check: Node(nodes::swap),
        when: "At least 1 MiB of a node's memory is swapped out.",
        advice: "keep it out of swap (MemorySwapMax=0 of systemd), or give the machine more memory",
    },
    Condition {
        kind: "short_ttl",
        severity: Risk,
        check: Cluster(cluster::short_ttls),
        when: "More than 1 in 20 renewals came in the last third of their lease or after its end, of at \
               least 100 renewals.",
        advice: "use a longer TTL, or find out what makes the holders pause",
    },
    Condition {
        kind: "long_ttl",
        severity: Risk,
        check: Cluster(cluster::long_ttls),
        when: "One of the first 1000 listed locks has a TTL above 60 s, and above 10 times the longest \
               time for which any lease was held, after at least 100 releases.",
        advice: "use a shorter TTL; the libraries and `kunci exec` renew a lease for as long as it is needed",
    },
    Condition {
        kind: "hot_resource",
        severity: Risk,
        check: Many(cluster::hot_resources),
        when: "At least 16 requests wait for one resource that is no job. The 5 longest queues are checked.",
        advice: "see with `kunci status` whether its holder hangs; if not, lock smaller parts, or let readers share it",
    },
];

/// The findings: first the reasons for which no lock is granted, and then the others in the order of the table.
pub(super) fn findings(observed: &ObservedCluster, depth: Depth) -> Vec<DoctorFinding> {
    let rows = CONDITIONS.iter().filter(|row| row.severity != Risk || depth == Depth::Risks);
    let mut found: Vec<_> =
        of_reasons(&observed.verdict).chain(rows.flat_map(|row| row.findings(observed))).collect();
    if observed.verdict.has(VerdictReason::NoQuorum) || observed.verdict.has(VerdictReason::NoLeader) {
        for finding in found.iter_mut().filter(|finding| needs_leader(finding.advice)) {
            finding.advice = AFTER_LEADER;
        }
    }
    found
}

/// Whether advice names a command that fails while no node leads.
fn needs_leader(advice: &str) -> bool {
    let mut commands = advice.split('`').skip(1).step_by(2);
    commands.any(|command| {
        command.starts_with("kunci ") && !WITHOUT_LEADER.iter().any(|words| command.contains(words))
    })
}

/// One finding for each reason of a verdict.
pub(super) fn of_reasons(verdict: &VerdictBody) -> impl Iterator<Item = DoctorFinding> {
    verdict.reasons.iter().filter_map(|notice| {
        let (fact, advice) = notice.fact_and_advice();
        let mut finding = CONDITIONS.iter().find(|row| row.explains(notice))?.finding(fact.to_owned());
        finding.advice = advice.unwrap_or(finding.advice);
        finding.reason = Some(notice.code.clone());
        Some(finding)
    })
}

impl Condition {
    fn finding(&self, found: String) -> DoctorFinding {
        let mut finding = DoctorFinding::new(self.kind, found, self.advice);
        finding.alert = if let Alert(name) = self.severity { Some(name) } else { None };
        finding
    }

    /// Whether this row fits a reason. The row for all other reasons comes after those that name theirs.
    fn explains(&self, notice: &NoticeBody) -> bool {
        match self.check {
            Reasons(reasons) => notice.reason().is_some_and(|reason| reasons.contains(&reason)),
            OtherReasons => true,
            Cluster(_) | Many(_) | Node(_) | Logged | OtherErrors => false,
        }
    }

    /// The findings that aren't reasons of the verdict.
    fn findings(&self, observed: &ObservedCluster) -> Vec<DoctorFinding> {
        let finding = |found| self.finding(found);
        let of_nodes = |check: &dyn Fn(&ObservedNode) -> Vec<String>| {
            let all = observed.nodes.iter().map(|node| (node.id, check(node)));
            all.flat_map(|(id, found)| found.into_iter().map(move |found| finding(found).of_node(id)))
                .collect()
        };
        match self.check {
            Reasons(_) | OtherReasons => Vec::new(),
            Cluster(check) => check(observed).into_iter().map(finding).collect(),
            Many(check) => check(observed).into_iter().map(finding).collect(),
            Node(check) => of_nodes(&|node| Vec::from_iter(check(node))),
            Logged => of_nodes(&|node| logged(node, |error| self.is_of(error))),
            OtherErrors => {
                of_nodes(&|node| logged(node, |error| !CONDITIONS.iter().any(|row| row.is_of(error))))
            }
        }
    }

    fn is_of(&self, error: &LoggedErrorBody) -> bool {
        error.condition.as_deref() == Some(self.kind)
    }
}

fn logged(node: &ObservedNode, is_meant: impl Fn(&LoggedErrorBody) -> bool) -> Vec<String> {
    let errors = node.recent.iter().flat_map(|recent| &recent.errors).filter(|error| is_meant(error));
    errors.map(|error| format!("it logged {} ago: {}", human(error.age_ms), error.message)).collect()
}
