//! Parses the setting `peers`, the nodes of a priority cluster in order of priority, and checks whether two lists are
//! compatible.

use kunci_types::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

/// The most nodes of a priority cluster. Fencing tokens are divided into blocks, and each node owns every `PEERS_MAX`th block.
pub const PEERS_MAX: usize = 8;
/// The placeholder for a node that has left, so that the nodes after it keep their ids.
const LEFT: &str = "-";

/// The peer addresses of 2 to 8 nodes. A node's id is its place in the list, from 1, and a smaller id leads first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Peers(BTreeMap<NodeId, String>);

/// Why a text is no list of peers.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidPeers {
    /// Too few addresses, or too many places.
    #[error(
        "it names {addresses} nodes in {places} places, expected at least 2 nodes in at most {PEERS_MAX} places"
    )]
    Count {
        addresses: usize,
        /// The length of the list, counting the `-` placeholders.
        places: usize,
    },
    /// One address stands in two places.
    #[error("it names {0} twice, expected each node once")]
    Twice(String),
}

impl Peers {
    /// Each node with its peer address, the first in priority first.
    pub fn iter(&self) -> impl Iterator<Item = (NodeId, &str)> {
        self.0.iter().map(|(id, address)| (*id, address.as_str()))
    }

    /// The id of the node with this peer address, spelled as in the list.
    pub fn id_of(&self, peer: &str) -> Option<NodeId> {
        self.iter().find(|(_, address)| *address == peer).map(|(id, _)| id)
    }

    /// Whether nodes with these two lists may be one cluster: no address has two ids. So nodes can be added, left out
    /// and replaced by restarting one at a time, but not reordered.
    pub(crate) fn agrees_with(&self, other: &Self) -> bool {
        self.iter().all(|(id, address)| other.id_of(address).is_none_or(|there| there == id))
    }
}

/// Reads `db1:7401,db2:7401,-,db4:7401`. The form of each address isn't checked here.
impl FromStr for Peers {
    type Err = InvalidPeers;

    fn from_str(text: &str) -> Result<Self, InvalidPeers> {
        let places: Vec<&str> = text.split(',').map(str::trim).collect();
        let mut peers = Self(BTreeMap::new());
        for (id, address) in (1..).zip(&places).filter(|(_, address)| **address != LEFT) {
            if peers.id_of(address).is_some() {
                return Err(InvalidPeers::Twice((*address).to_owned()));
            }
            peers.0.insert(NodeId::new(id), (*address).to_owned());
        }
        if peers.0.len() < 2 || places.len() > PEERS_MAX {
            return Err(InvalidPeers::Count { addresses: peers.0.len(), places: places.len() });
        }
        Ok(peers)
    }
}

impl fmt::Display for Peers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // A list may come from another node, with any ids in it.
        let last = self.0.keys().next_back().map_or(0, |id| id.get().min(PEERS_MAX as u64));
        let place = |id| self.0.get(&NodeId::new(id)).map_or(LEFT, String::as_str);
        f.write_str(&(1..=last).map(place).collect::<Vec<_>>().join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peers(text: &str) -> Peers {
        text.parse().unwrap()
    }

    #[test]
    fn a_node_keeps_its_id_when_one_before_it_has_left() {
        let list = peers("a:1, -,c:1");

        assert_eq!(list.id_of("c:1"), Some(NodeId::new(3)));
        assert_eq!(list.to_string(), "a:1,-,c:1");
    }

    #[test]
    fn a_list_has_two_to_eight_different_nodes() {
        assert_eq!("a:1,-".parse::<Peers>(), Err(InvalidPeers::Count { addresses: 1, places: 2 }));
        assert_eq!(
            "a,b,c,d,e,f,g,-,i".parse::<Peers>(),
            Err(InvalidPeers::Count { addresses: 8, places: 9 })
        );
        assert_eq!("a:1,b:1,a:1".parse::<Peers>(), Err(InvalidPeers::Twice("a:1".to_owned())));
        assert_eq!(peers("a,b,c,d,e,f,g,h").iter().count(), PEERS_MAX);
    }

    #[test]
    fn lists_agree_unless_a_node_has_moved_to_another_place() {
        for changed in ["a,b,c,d", "a,b", "a,-,c", "a,x,c"] {
            assert!(peers("a,b,c").agrees_with(&peers(changed)), "{changed}");
        }
        for reordered in ["b,a,c", "a,c", "x,a,b,c"] {
            assert!(!peers("a,b,c").agrees_with(&peers(reordered)), "{reordered}");
        }
    }
}
