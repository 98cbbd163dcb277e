//! `kunci cert`: writes the certificates and keys of a cluster. It never overwrites a certificate authority.

mod add;
mod authority;
mod cluster;
mod host;
mod installation;
mod issue;
mod layout;
mod renew;

use crate::exit::{Exit, Failure};
use crate::files::{PUBLIC, SECRET};
use crate::output::{Form, Output};
use authority::{Signs, StoredAuthority};
use clap::{Args, Subcommand};
use issue::{CertifiedNames, Issued};
use layout::{CLIENTS_CA, NodeFiles, replace};
use serde::Serialize;
use std::io;
use std::path::{Path, PathBuf};

/// The longest validity of a certificate: a hundred years.
const DAYS_MAX: i64 = 36_500;

/// `kunci cert`.
#[derive(Debug, Args)]
#[command(after_help = "\
All files for a new cluster at once:
  kunci cert cluster db1 db2 db3 --zones a,b,c --systemd
  kunci cert cluster eu1 eu2 eu3 --dir eu --ca-dir .   a further cell, with the same authority
Later, in the same directory:
  kunci cert renew                                   new certificates for all nodes
  kunci cert add db4 --replaces 3                    the files of a node that replaces node 3
Or one at a time:
  kunci cert ca                                      once for each cluster
  kunci cert node 1 --host db1.example.org           for each node, by its id
  kunci cert ca --clients                            once, if clients have certificates
  kunci cert client jobs/report                      for each program or person
  kunci server --peer-ca ca.pem --peer-cert node-1.pem --peer-key node-1.key \\
    --tls-cert node-1.pem --tls-key node-1.key --client-ca clients-ca.pem --client-cert-required …

Keep ca.key on a machine where no node runs: whoever has this key can impersonate any member. Give
each node ca.pem, and the node's own certificate and key.")]
pub(crate) struct CertArgs {
    #[command(subcommand)]
    command: CertCommand,
}

/// What to make.
#[derive(Debug, Subcommand)]
enum CertCommand {
    /// Create all files for a new secured cluster, and print the commands that start it.
    ///
    /// The command writes a certificate authority for nodes (ca.pem, ca.key), another for clients (clients-ca.pem,
    /// clients-ca.key), and the secret that allows forming the cluster (node.token). For each host it writes a
    /// directory of that name, with the certificates, the node's key and kunci.toml. If any of these exists, the
    /// command writes nothing.
    ///
    /// Example: `kunci cert cluster db1 db2 db3 --zones a,b,c --systemd`
    Cluster(cluster::CertClusterArgs),
    /// Create new certificates and keys for all nodes in --dir, with the same host names and file names.
    ///
    /// The command also copies ca.pem and clients-ca.pem into the nodes' directories, and prints how to copy the files
    /// to the machines. It contacts no node, so it works after the certificates have expired.
    Renew(SigningArgs),
    /// Create the files of a new node for an existing cluster, and print the commands that add the node.
    ///
    /// The command asks the cluster for the next node id, and copies the settings of another node in --dir. It changes
    /// nothing in the cluster.
    ///
    /// Example: `kunci cert add db4 --replaces 3`
    Add(Box<add::CertAddArgs>),
    /// Create a certificate authority (CA): the public ca.pem, and the secret signing key ca.key.
    Ca(CaArgs),
    /// Create the certificate that a node shows to clients and other members: node-ID.pem and node-ID.key.
    Node(NodeArgs),
    /// Create the certificate of one client: client-NAME.pem and client-NAME.key.
    ///
    /// The certificate is signed with clients-ca.key. If there is no clients-ca.pem, it is signed with ca.key.
    Client(ClientArgs),
}

#[derive(Debug, Args)]
struct CaArgs {
    /// Create the CA for client certificates instead: clients-ca.pem and clients-ca.key.
    #[arg(long)]
    clients: bool,
    /// How many days the CA is valid.
    #[arg(long, default_value_t = 3_650, value_parser = clap::value_parser!(u32).range(1..=DAYS_MAX), value_name = "N")]
    days: u32,
    #[command(flatten)]
    place: CertDirectory,
}

#[derive(Debug, Args)]
struct ClientArgs {
    /// The client's name: a program or a person, such as jobs/report.
    #[arg(value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    name: String,
    #[command(flatten)]
    issue: IssueArgs,
}

#[derive(Debug, Args)]
struct NodeArgs {
    /// The node's id. Ids are given out in order; `kunci cluster status --json` shows the next id as nextNodeId.
    #[arg(value_name = "ID", value_parser = clap::value_parser!(u64).range(1..))]
    id: u64,
    /// A name or address by which clients reach the node; may be repeated. With --replace, the default is the hosts of
    /// the old certificate.
    #[arg(long, value_name = "HOST")]
    host: Vec<String>,
    #[command(flatten)]
    issue: IssueArgs,
}

/// The options of every certificate that an authority signs.
#[derive(Debug, Args)]
struct IssueArgs {
    /// How many days the certificate is valid.
    #[arg(long, default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..=DAYS_MAX), value_name = "N")]
    days: u32,
    /// Replace an existing certificate. If a node has its own directory in --dir, the copy there is replaced too.
    #[arg(long)]
    replace: bool,
    #[command(flatten)]
    place: CertDirectory,
}

/// The options of the commands that sign for an existing cluster.
#[derive(Debug, Args)]
struct SigningArgs {
    /// How many days a certificate is valid.
    #[arg(long, default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..=DAYS_MAX), value_name = "N")]
    days: u32,
    /// The directory of ca.pem and ca.key, such as that of a federation's first cell. Default: --dir.
    #[arg(long, value_name = "DIR")]
    ca_dir: Option<PathBuf>,
    #[command(flatten)]
    place: CertDirectory,
}

impl SigningArgs {
    fn authority_directory(&self) -> &Path {
        self.ca_dir.as_ref().unwrap_or(&self.place.directory)
    }

    fn authority(&self) -> Result<StoredAuthority, Failure> {
        StoredAuthority::read(self.authority_directory(), Signs::Nodes, "--ca-dir")
    }
}

/// Where files are, and the form of the answer.
#[derive(Debug, Args)]
struct CertDirectory {
    /// The directory of ca.pem and ca.key, and of the new files.
    #[arg(long = "dir", default_value = ".", value_name = "DIR")]
    directory: PathBuf,
    /// Print what was made as JSON.
    #[arg(long)]
    json: bool,
}

impl CertArgs {
    /// Whether `--json` was given.
    pub(crate) fn form(&self) -> Form {
        let place = match &self.command {
            CertCommand::Cluster(args) => &args.place,
            CertCommand::Renew(args) => &args.place,
            CertCommand::Add(args) => &args.signing.place,
            CertCommand::Ca(args) => &args.place,
            CertCommand::Node(args) => &args.issue.place,
            CertCommand::Client(args) => &args.issue.place,
        };
        if place.json { Form::Json } else { Form::Human }
    }
}

/// Makes the files, and prints their names.
pub(crate) fn run(args: &CertArgs, output: &Output) -> Result<Exit, Failure> {
    match &args.command {
        CertCommand::Cluster(args) => cluster::run(args, output),
        CertCommand::Renew(args) => renew::run(args, output),
        CertCommand::Add(args) => add::run(args, output),
        CertCommand::Ca(args) => {
            let signs = if args.clients { Signs::Clients } else { Signs::Nodes };
            keep(&args.place.directory, signs.stem(), &signs.make(args.days)?.1, Existing::Kept, output)
        }
        CertCommand::Node(args) => issue_to_node(args, output),
        CertCommand::Client(args) => issue_to_client(args, output),
    }
}

fn issue_to_node(args: &NodeArgs, output: &Output) -> Result<Exit, Failure> {
    let (id, directory) = (args.id, &args.issue.place.directory);
    let authority = StoredAuthority::read(directory, Signs::Nodes, "--dir")?;
    let old =
        NodeFiles::all(directory)?.into_iter().find(|node| node.id() == Some(id) && !node.is_replaced());
    let old_hosts = old.as_ref().map(NodeFiles::hosts).unwrap_or_default();
    let hosts = if args.host.is_empty() { &old_hosts } else { &args.host };
    let made = authority.issue_to_node(id, hosts, args.issue.days)?;
    keep(directory, &format!("node-{id}"), &made, args.issue.existing(), output)?;
    let new = NodeFiles::of_id(directory, id).certificate;
    let lacks = |host: &String| !hosts.contains(host) && !new.as_ref().is_some_and(|new| new.covers(host));
    for host in old_hosts.iter().filter(|host| lacks(host)) {
        output.message(&format!(
            "it doesn't cover {host}, so no client can reach node {id} by that name; --host adds it"
        ));
    }
    if let Some(old) = &old
        && let Some(host) = &old.host
    {
        let file = old.file.display();
        if args.issue.replace && !old.advertised_host().is_some_and(|host| lacks(&host)) {
            old.write(&made)?;
            let copy = old.installation().copy_certificates(std::slice::from_ref(host));
            output.message(&format!(
                "node {id} reads {file}, which is replaced too; copy it to its machine:\n  {copy}"
            ));
        } else {
            output.message(&format!(
                "node {id} reads {file}, which stays as it is; `kunci cert renew` renews that"
            ));
        }
    }
    Ok(Exit::Done)
}

fn issue_to_client(args: &ClientArgs, output: &Output) -> Result<Exit, Failure> {
    let (names, directory) =
        (CertifiedNames::of_client(&args.name).map_err(unusable)?, &args.issue.place.directory);
    // Nodes that were set up without an authority of clients have ca.pem as their `client_ca`.
    let signs = if directory.join(CLIENTS_CA).exists() { Signs::Clients } else { Signs::Nodes };
    let authority = StoredAuthority::read(directory, signs, "--dir")?;
    let made = authority.signer.issue(&names, args.issue.days).map_err(|error| cannot_make(&error))?;
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-._".contains(letter);
    let file = args.name.replace(|letter| !is_plain(letter), "-");
    keep(directory, &format!("client-{file}"), &made, args.issue.existing(), output)?;
    output.message(match signs {
        Signs::Clients => "nodes accept it if their client_ca is clients-ca.pem",
        Signs::Nodes => {
            "it is signed by the nodes' authority, which should sign nothing else; `kunci cert ca --clients` gives clients their own"
        }
    });
    Ok(Exit::Done)
}

impl IssueArgs {
    fn existing(&self) -> Existing {
        if self.replace { Existing::Replaced } else { Existing::Kept }
    }
}

#[expect(clippy::needless_pass_by_value, reason = "it stands in `map_err`")]
fn unusable(error: rcgen::Error) -> Failure {
    Failure::usage(format!("a certificate can't hold that name: {error}"))
}

/// What happens to existing files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Existing {
    /// They stay, and nothing is made.
    Kept,
    /// The new ones replace them.
    Replaced,
}

/// The answer under `--json`.
#[derive(Serialize)]
struct CertificateJson {
    certificate: String,
    ends: String,
    key: String,
    names: Vec<String>,
}

impl CertificateJson {
    fn new(file: &Path, made: &Issued) -> Self {
        Self {
            certificate: file.display().to_string(),
            ends: made.ends.to_string(),
            key: file.with_extension("key").display().to_string(),
            names: made.names.clone(),
        }
    }

    fn line(&self) -> String {
        let names =
            if self.names.is_empty() { String::new() } else { format!(" for {}", self.names.join(", ")) };
        format!("{} and {}{names}, good until {}", self.certificate, self.key, self.ends)
    }
}

/// Writes certificate and key, and prints their names.
fn keep(
    directory: &Path,
    name: &str,
    made: &Issued,
    existing: Existing,
    output: &Output,
) -> Result<Exit, Failure> {
    let (cert, key) =
        (file_in(directory, &format!("{name}.pem")), file_in(directory, &format!("{name}.key")));
    if existing == Existing::Kept
        && let Some(there) = [&cert, &key].into_iter().find(|file| file.exists())
    {
        let what = if made.names.is_empty() {
            "every certificate that it has signed would be refused; choose another --dir for a new authority"
        } else {
            "say --replace to put a new certificate in its place"
        };
        return Err(Failure::refused(format!("{} is there already: {what}", there.display())));
    }
    std::fs::create_dir_all(directory).map_err(|error| cannot_write(directory, &error))?;
    // The key is written first, since a node reloads both when the certificate has changed.
    for (file, text, rights) in [(&key, &made.key, SECRET), (&cert, &made.certificate, PUBLIC)] {
        replace(file, text, rights)?;
    }
    output.answer(&CertificateJson::new(&cert, made), CertificateJson::line)?;
    Ok(Exit::Done)
}

/// A file of the directory, as a person would name it.
fn file_in(directory: &Path, name: &str) -> PathBuf {
    if directory == Path::new(".") { PathBuf::from(name) } else { directory.join(name) }
}

fn cannot_make(error: &rcgen::Error) -> Failure {
    Failure::refused(format!("make a certificate: {error}"))
}

fn cannot_write(file: &Path, error: &io::Error) -> Failure {
    Failure::refused(format!("write {}: {error}; name a directory to write to with --dir", file.display()))
}
