//! `kunci cert`: writes the certificates and keys of a cluster. It never overwrites a certificate authority.

mod cluster;
mod issue;

use crate::exit::{Exit, Failure};
use crate::files::{PUBLIC, SECRET, write};
use crate::output::{Form, Output};
use clap::{Args, Subcommand};
use issue::{Authority, CertifiedNames, Issued};
use serde::Serialize;
use std::io;
use std::path::{Path, PathBuf};

/// The longest validity of a certificate: a hundred years.
const DAYS_MAX: i64 = 36_500;

/// `kunci cert`.
#[derive(Debug, Args)]
#[command(after_help = "\
All files for a new cluster at once:
  kunci cert cluster db1 db2 db3
  kunci cert cluster eu1 eu2 eu3 --dir eu --ca-dir .   a further cell, with the same authority
Or one at a time:
  kunci cert ca                                      once for each cluster
  kunci cert node 1 --host db1.example.org           for each node, by its id
  kunci cert client jobs/report                      for each program or person
  kunci server --peer-ca ca.pem --peer-cert node-1.pem --peer-key node-1.key \\
    --tls-cert node-1.pem --tls-key node-1.key --client-ca ca.pem --client-cert-required …

Keep ca.key where no node runs: it can make a certificate for every member. Copy ca.pem and its own two files to each node.")]
pub(crate) struct CertArgs {
    #[command(subcommand)]
    command: CertCommand,
}

/// What to make.
#[derive(Debug, Subcommand)]
enum CertCommand {
    /// Create all files for a new secured cluster, and print the commands that start it.
    ///
    /// It writes the certificate authority (ca.pem, ca.key) and the node token (node.token). For each host it writes a directory
    /// of that name, with the node's certificate, its key, ca.pem and kunci.toml. If any of these exists, it writes nothing.
    Cluster(cluster::CertClusterArgs),
    /// Make an authority: ca.pem, which is public, and ca.key, which signs and stays secret.
    Ca(CaArgs),
    /// Make the certificate of one node, for its clients and for the other members: node-ID.pem and node-ID.key.
    Node(NodeArgs),
    /// Make the certificate of one client: client-NAME.pem and client-NAME.key.
    Client(ClientArgs),
}

#[derive(Debug, Args)]
struct CaArgs {
    /// How many days it is valid.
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
    /// The node's id. Ids are given out in order; `kunci cluster status --json` says the next one as nextNodeId.
    #[arg(value_name = "ID", value_parser = clap::value_parser!(u64).range(1..))]
    id: u64,
    /// A name or address by which clients reach the node; may be repeated.
    #[arg(long, value_name = "HOST")]
    host: Vec<String>,
    #[command(flatten)]
    issue: IssueArgs,
}

/// The options of every certificate that an authority signs.
#[derive(Debug, Args)]
struct IssueArgs {
    /// How many days it is valid.
    #[arg(long, default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..=DAYS_MAX), value_name = "N")]
    days: u32,
    /// Replace an existing certificate. The node uses the new one within 10 seconds.
    #[arg(long)]
    replace: bool,
    #[command(flatten)]
    place: CertDirectory,
}

/// Where files are, and the form of the answer.
#[derive(Debug, Args)]
struct CertDirectory {
    /// The directory of ca.pem and ca.key, and of the new files.
    #[arg(long = "dir", visible_alias = "folder", default_value = ".", value_name = "DIR")]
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
        CertCommand::Ca(args) => {
            let made = Authority::make(args.days).map_err(|error| cannot_make(&error))?;
            keep(&args.place.directory, "ca", &made, Existing::Kept, output)
        }
        CertCommand::Node(args) => {
            let names = CertifiedNames::of_node(args.id, &args.host).map_err(unusable)?;
            issue(&args.issue, &format!("node-{}", args.id), &names, output)
        }
        CertCommand::Client(args) => {
            let names = CertifiedNames::of_client(&args.name).map_err(unusable)?;
            let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-._".contains(letter);
            let file = args.name.replace(|letter| !is_plain(letter), "-");
            issue(&args.issue, &format!("client-{file}"), &names, output)
        }
    }
}

/// Issues a certificate, signed by the certificate authority in the directory.
fn issue(args: &IssueArgs, file: &str, names: &CertifiedNames, output: &Output) -> Result<Exit, Failure> {
    let directory = &args.place.directory;
    let (authority, _) = read_authority(directory, "--dir")?;
    let made = authority.issue(names, args.days).map_err(|error| cannot_make(&error))?;
    let existing = if args.replace { Existing::Replaced } else { Existing::Kept };
    keep(directory, file, &made, existing, output)
}

/// The certificate authority in the directory that `flag` names, and its certificate.
fn read_authority(directory: &Path, flag: &str) -> Result<(Authority, String), Failure> {
    let (cert, key) = (read(directory, "ca.pem", flag)?, read(directory, "ca.key", flag)?);
    let authority = Authority::read(&cert, &key).map_err(|error| {
        refused(format!(
            "{}: {error}; expected what `kunci cert ca` made",
            directory.join("ca.pem").display()
        ))
    })?;
    Ok((authority, cert))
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
struct CertificateJson<'a> {
    certificate: String,
    ends: String,
    key: String,
    names: &'a [String],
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
        let what = if name == "ca" {
            "every certificate that it has signed would be refused; choose another --dir for a new authority"
        } else {
            "say --replace to put a new certificate in its place"
        };
        return Err(refused(format!("{} is there already: {what}", there.display())));
    }
    std::fs::create_dir_all(directory).map_err(|error| cannot_write(directory, &error))?;
    // The key is written first, since a node reloads both when the certificate has changed.
    for (file, text, rights) in [(&key, &made.key, SECRET), (&cert, &made.certificate, PUBLIC)] {
        write(file, text, rights).map_err(|error| cannot_write(file, &error))?;
    }
    let body = CertificateJson {
        certificate: cert.display().to_string(),
        ends: made.ends.to_string(),
        key: key.display().to_string(),
        names: &made.names,
    };
    output.answer(&body, |_| {
        let names =
            if made.names.is_empty() { String::new() } else { format!(" for {}", made.names.join(", ")) };
        format!("{} and {}{names}, good until {}", cert.display(), key.display(), made.ends)
    })?;
    Ok(Exit::Done)
}

/// A file of the directory, as a person would name it.
fn file_in(directory: &Path, name: &str) -> PathBuf {
    if directory == Path::new(".") { PathBuf::from(name) } else { directory.join(name) }
}

fn read(directory: &Path, name: &str, flag: &str) -> Result<String, Failure> {
    let file = file_in(directory, name);
    kunci_process::text_file::read_pem(&file).map_err(|error| {
        refused(format!(
            "read {}: {error}; `kunci cert ca` makes it, and {flag} says where it is",
            file.display()
        ))
    })
}

fn refused(text: String) -> Failure {
    Failure::new(Exit::Refused, text)
}

fn cannot_make(error: &rcgen::Error) -> Failure {
    refused(format!("make a certificate: {error}"))
}

fn cannot_write(file: &Path, error: &io::Error) -> Failure {
    refused(format!("write {}: {error}; name a directory to write to with --dir", file.display()))
}
