//! Begins a connection: sends the hello, and reads the welcome.

use super::{Conversation, ConversationEnd, OWN_TAG};
use crate::error::problem_text;
use crate::links::choice::LinkId;
use crate::links::cluster_view::{ClusterView, Welcome};
use crate::links::framing::Lines;
use crate::links::link_status::LinkStatus;
use crate::network::connector::NodeConnector;
use crate::protocol::wire;
use kunci_api::wire::Code;
use kunci_api::wire::native::{
    self, AnnouncedLeader, Answer, CellFields, Outcome, ServerLine, VERSION_WITH_SESSIONS,
};
use kunci_process::BoxedStream;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, split};

impl Welcome {
    fn read(said: &native::Welcome, federation: Option<String>) -> Self {
        let (cluster, leader) = (said.cluster.clone(), said.leader.clone());
        Self { cluster, federation, leader, members: None, announced: None }
    }
}

impl Conversation {
    /// Sends the hello and waits for the welcome. A node that refuses the hello sends no welcome, and then refuses each request
    /// with the reason.
    pub(in crate::links) async fn open(
        stream: BoxedStream,
        link: (LinkId, Arc<str>),
        status: Arc<LinkStatus>,
        cluster_view: Arc<ClusterView>,
        connector: &NodeConnector,
    ) -> Result<(Self, Option<Welcome>), String> {
        let (reader, writer) = split(stream);
        let mut this = Self {
            reader,
            writer,
            lines: Lines::default(),
            unwritten: Vec::new(),
            unanswered: BTreeMap::new(),
            last_tag: OWN_TAG,
            status,
            cluster_view,
            cluster: None,
            link: None,
            shown: connector.secret.current(),
            secret: connector.secret.clone(),
            carries_acquires: true,
            is_silent: false,
            gone_at: None,
            opened_at: kunci_process::now(),
            busy_since: kunci_process::now(),
        };
        wire::write(wire::hello(this.shown.clone()), OWN_TAG, &mut this.unwritten);
        let hello = std::mem::take(&mut this.unwritten);
        this.writer.write_all(&hello).await.map_err(|error| error.to_string())?;
        let welcome = this.read_welcome(connector).await?;
        this.status.record_welcome_time(kunci_process::now() - this.opened_at);
        if welcome.is_none() && this.secret.reload_after_refusal(this.shown.as_ref()) {
            return Err("its access token was replaced".to_owned());
        }
        this.cluster = welcome.as_ref().and_then(|welcome| welcome.cluster.clone());
        this.link = this.cluster.is_some().then_some(link);
        Ok((this, welcome))
    }

    async fn read_welcome(&mut self, connector: &NodeConnector) -> Result<Option<Welcome>, String> {
        let mut welcome = None;
        while welcome.is_none() {
            let count = self.reader.read_buf(self.lines.buffer()).await.map_err(|error| error.to_string())?;
            if count == 0 {
                return Err("closed before a welcome".to_owned());
            }
            let read = self.lines.take_all(|line| match wire::read(line) {
                Ok(Some(ServerLine::Lock(Answer { outcome: Outcome::Welcome(said), .. }, _)))
                    if said.version < VERSION_WITH_SESSIONS =>
                {
                    Err(ConversationEnd::broken(format!(
                        "the node speaks version {} of the protocol: expected {VERSION_WITH_SESSIONS}; upgrade the node",
                        said.version
                    )))
                }
                Ok(Some(ServerLine::Lock(Answer { outcome: Outcome::Welcome(said), .. }, _))) => {
                    self.carries_acquires = connector.takes_best_effort || !said.is_best_effort();
                    welcome = Some(Some(Welcome::read(&said, None)));
                    Ok(())
                }
                Ok(Some(ServerLine::OfCell(
                    Answer { outcome: Outcome::Welcome(said), .. },
                    CellFields::Federation(id),
                ))) => {
                    welcome = Some(Some(Welcome::read(&said, Some(id))));
                    Ok(())
                }
                Ok(Some(ServerLine::Lock(Answer { outcome: Outcome::Refused(problem), .. }, _)))
                    if problem.code == Code::Unauthenticated =>
                {
                    welcome = Some(None);
                    Ok(())
                }
                Ok(Some(ServerLine::Lock(Answer { outcome: Outcome::Refused(problem), .. }, _))) => {
                    Err(ConversationEnd::broken(problem_text(&problem)))
                }
                Ok(Some(ServerLine::Members(members, _))) => {
                    if let Some(Some(welcome)) = &mut welcome {
                        welcome.members = Some(members);
                        welcome.announced = AnnouncedLeader::parse(line).or(welcome.announced.take());
                    }
                    Ok(())
                }
                Ok(None) => Ok(()),
                Ok(Some(_)) => Err(ConversationEnd::broken("another answer than a welcome")),
                Err(error) => Err(ConversationEnd::broken(error)),
            });
            if let Err(ConversationEnd::Broken(why)) = read {
                return Err(why.to_string());
            }
        }
        Ok(welcome.flatten())
    }
}
