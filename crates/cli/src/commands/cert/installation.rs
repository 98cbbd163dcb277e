//! Where a node's files lie on its machine, and the commands that copy them there and start the node.

/// The directory of the settings that `kunci.service` reads.
const SERVICE_FILES: &str = "/etc/kunci";
/// The only directory to which `kunci.service` may write.
const SERVICE_DATA: &str = "/var/lib/kunci";
/// The files of a node's directory that a renewal changes.
const CERTIFICATES: [&str; 2] = ["*.pem", "node.key"];

/// How a node is installed on its machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Installation {
    /// The node's directory lies in the working directory of whoever starts the node.
    Directory,
    /// The node runs as `kunci.service`.
    Systemd,
}

impl Installation {
    /// The path of one of the node's files, as its settings name it.
    pub(super) fn file(self, host: &str, name: &str) -> String {
        match self {
            Self::Directory => format!("{host}/{name}"),
            Self::Systemd => format!("{SERVICE_FILES}/{name}"),
        }
    }

    /// The node's data directory.
    pub(super) fn data(self, host: &str) -> String {
        match self {
            Self::Directory => format!("{host}/data"),
            Self::Systemd => SERVICE_DATA.to_owned(),
        }
    }

    /// The command that copies all files of these nodes to their machines.
    pub(super) fn copy_all(self, hosts: &[String]) -> String {
        let copy = match self {
            Self::Directory if has_ipv6(hosts) => r#"scp -rp ./$host "[$host]:""#.to_owned(),
            Self::Directory => "scp -rp $host $host:".to_owned(),
            Self::Systemd => copy_to_service("*"),
        };
        for_each(hosts, &copy)
    }

    /// The command that copies certificates and keys, and leaves the settings on the machines as they are.
    pub(super) fn copy_certificates(self, hosts: &[String]) -> String {
        let files = |directory: &str| CERTIFICATES.map(|name| format!("{directory}{name}")).join(" ");
        let copy = match self {
            Self::Directory if has_ipv6(hosts) => format!(r#"scp {} "[$host]:$host/""#, files("./$host/")),
            Self::Directory => format!("scp {} $host:$host/", files("$host/")),
            Self::Systemd => copy_to_service(&files("")),
        };
        for_each(hosts, &copy)
    }
}

/// The command that starts the services on these machines, now and at every boot.
pub(super) fn start_services(hosts: &[String]) -> String {
    for_each(hosts, "ssh $host sudo systemctl enable --now kunci")
}

/// Gives the files to root, and lets the service's group read them. No copy of a key is left in a home directory.
fn copy_to_service(files: &str) -> String {
    format!(
        "(cd ./$host && tar -c --owner root --group kunci --mode g+r {files}) | ssh $host sudo tar -xmC {SERVICE_FILES}"
    )
}

/// scp would take the first colon of an IPv6 address for the end of a host name.
fn has_ipv6(hosts: &[String]) -> bool {
    hosts.iter().any(|host| host.contains(':'))
}

fn for_each(hosts: &[String], command: &str) -> String {
    format!("for host in {}; do {command}; done", hosts.join(" "))
}
