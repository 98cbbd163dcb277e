//! Makes a cluster of today look like one without sessions.

use super::field;

/// Why a cluster has no sessions.
#[derive(Clone, Copy, Debug)]
pub(crate) enum OlderCluster {
    /// Its nodes speak version 2 of the protocol.
    Version,
    /// Its nodes are new, but its feature level hasn't been raised yet.
    Level,
}

/// What the proxy does with a request.
#[derive(Debug, PartialEq)]
pub(super) enum RequestFate {
    Forward(String),
    /// The proxy answers with this line, and the node never sees the request.
    Refuse(String),
}

impl OlderCluster {
    pub(super) fn treat(self, line: &str) -> RequestFate {
        let words: Vec<_> = line.split(' ').collect();
        let is_about_session = matches!(words[0], "B" | "K" | "I" | "F") || field(line, "session=").is_some();
        match (self, &words[..]) {
            (Self::Version, ["H", _, rest @ ..]) => {
                RequestFate::Forward([&["H", "2"], rest].concat().join(" "))
            }
            // The node refuses an unknown operation, and counts it against the connection, as an old node does.
            (Self::Version, _) if is_about_session => RequestFate::Forward(format!("Z{}", &line[1..])),
            (Self::Level, ["B", ..]) => {
                let tag = field(line, "#").map(|tag| format!(" #{tag}")).unwrap_or_default();
                RequestFate::Refuse(format!(
                    "E B code=not_enabled applied=no detail=feature%20level%202 at=1.0{tag}"
                ))
            }
            _ => RequestFate::Forward(line.to_owned()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_older_version_knows_neither_the_new_hello_nor_sessions() {
        let forwarded = [
            ("H 3 token=t #1", "H 2 token=t #1"),
            ("K 1f secret #2", "Z 1f secret #2"),
            ("A r - try session=1f secret=s", "Z r - try session=1f secret=s"),
            ("A r 3 try #3", "A r 3 try #3"),
        ];
        for (sent, arrives) in forwarded {
            assert_eq!(OlderCluster::Version.treat(sent), RequestFate::Forward(arrives.to_owned()));
        }
    }
}
