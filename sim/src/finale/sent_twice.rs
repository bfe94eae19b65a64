//! Requests that a browser sends twice by itself: what its page is told of one holds of both.

use std::time::Duration;

use futures_util::future::join;
use holdfast::Condition;
use tokio::time::sleep;

use super::{FROZEN_WITHIN, PATIENCE, Stage, plays};
use crate::client::Course;
use crate::run::Failure;
use crate::workload::key_name;

/// How long a request may take; a node refuses it a little sooner, and its copy comes before that.
const LIMIT: Duration = Duration::from_secs(8);
const COPY_AFTER: Duration = Duration::from_secs(6);
const REFUSED_AFTER: Duration = Duration::from_millis(8_500);

impl Stage<'_> {
    /// The node must know each copy, whether or not the first is over, and whether or not it was started again.
    pub(super) fn sent_twice(mut self) -> Result<(), Failure> {
        if plays("refused before its copy") {
            self.refused_before_its_copy();
        }
        if plays("copy refused") {
            self.copy_refused();
        }
        if plays("copied when refused") {
            self.copied_when_refused(false);
        }
        if plays("copied to the next process") {
            self.copied_when_refused(true);
        }
        Ok(())
    }

    /// A put finds no majority until its time is over. Its copy, which came later, finds one.
    fn refused_before_its_copy(&mut self) {
        let (key, node) = (key_name(0), self.node());
        let clients = self.plan.client_names();
        let but_clients: Vec<_> = clients.iter().map(String::as_str).collect();
        self.world.isolate(&node, &but_clients);
        let at = node.clone();
        let job = self.world.spawn("c0", move |client| async move {
            // By then it knows that it is alone, and begins nothing that it cannot end.
            client.put_plain(&key, Condition::Always, 0, Course::once(&at, FROZEN_WITHIN)).await;
            let Some(put) = client.copies(&key, Condition::Always, &at, LIMIT).await else { return };
            let copy = async {
                sleep(COPY_AFTER).await;
                client.send_unheard(&put).await;
            };
            join(client.send_heard(&put), copy).await;
        });
        self.world.run_for(FROZEN_WITHIN + REFUSED_AFTER + self.messages());
        self.world.rejoin(&node);
        self.world.wait(job);
    }

    /// A put takes effect unheard. Its copy finds no majority.
    fn copy_refused(&mut self) {
        let (node, clients) = (self.node(), self.plan.client_names());
        let at = node.clone();
        let put = self.world.call("c0", async move |client| {
            let put = client.copies(&key_name(0), Condition::Always, &at, LIMIT).await?;
            client.send_unheard(&put).await;
            Some(put)
        });
        let Some(put) = put else { return };
        self.world.isolate(&node, &Vec::from_iter(clients.iter().map(String::as_str)));
        self.world.run_for(PATIENCE);
        self.world.call("c0", async move |client| client.send_heard(&put).await);
        self.world.rejoin(&node);
    }

    /// A put is refused since there is an object. Its copy comes when there is none any more.
    fn copied_when_refused(&mut self, starts_again: bool) {
        let (key, node) = (key_name(0), self.node());
        let at = node.clone();
        let put = self.world.call("c0", move |client| async move {
            drop(client.put_settled(&key, Condition::Always, 0, PATIENCE).await);
            let put = client.copies(&key, Condition::IfAbsent, &at, PATIENCE).await?;
            client.send_heard(&put).await;
            drop(client.delete_settled(&key, Condition::Always, PATIENCE).await);
            Some(put)
        });
        if starts_again {
            self.world.kill(&node);
            self.world.restart(&node);
            self.world.run_for(FROZEN_WITHIN);
        }
        if let Some(put) = put {
            self.world.call("c0", move |client| async move { client.send_unheard(&put).await });
        }
    }
}
