//! SELECT, the local steps of a transaction, and requests that wait for the cluster version.

use super::*;
use crate::kv::request::{RequestId, encoding};

impl Driver {
    /// Advances until the connection needs something.
    fn run(&mut self, mut text: &str) -> DriverAction {
        loop {
            match self.receive(std::mem::take(&mut text)) {
                DriverAction::Continue => {}
                action => return action,
            }
        }
    }

    /// The database of each statement of the last write.
    fn databases(&self) -> Vec<u8> {
        let Some(gateway::request::RequestKind::Write(command)) =
            self.requests.last().map(|it| &it.2.kind)
        else {
            panic!("the last request is no write: {:?}", self.requests)
        };
        let mut command = byteview::ByteView::new(&command.0);
        encoding::tag(&mut command, RequestId { server: 1, incarnation: 1, sequence: 1 }, 1);
        let proposal = encoding::decode_untagged(&command).expect("a valid entry");
        proposal.statements().iter().map(|it| it.database.number()).collect()
    }
}

#[test]
fn sets_and_gets_are_merged_in_every_database() {
    let mut driver = driver();
    assert_eq!(driver.run("SELECT 2\nSET a 1\nSET b 2\nGET a\nGET b\n"), READ);
    assert_eq!(driver.slots(), [1, 3]);
}

#[test]
fn the_retry_of_a_refused_pipeline_starts_in_the_same_database() {
    let mut driver = driver();
    assert_eq!(driver.run("INCR a\nSELECT 2\nINCR b\n"), DriverAction::Wait);
    driver.refuse(0);
    driver.run("");
    assert!(driver.pause());
    assert_eq!(driver.send_words(), ["-TRYAGAIN"; 3]);
    driver.run("INCR a\n");
    assert_eq!(driver.databases(), [0]);
}

#[test]
fn a_queued_select_takes_effect_only_if_its_transaction_is_executed() {
    let executed = Reply::List(vec![Reply::Ok; 3]);
    for (answer, database) in
        [(Answer::Done(executed), 2), (Answer::Done(Reply::NullList), 0), (Answer::Unknown, 0)]
    {
        let mut driver = driver();
        assert_eq!(
            driver.run("MULTI\nINCR a\nSELECT 2\nINCR b\nEXEC\nINCR c\n"),
            DriverAction::Wait
        );
        assert_eq!(driver.databases(), [0, 0, 2]);
        driver.connection.accept_answer(Slot(4), answer);
        assert_eq!(driver.run(""), READ);
        assert_eq!(driver.databases(), [database]);
    }
}

#[test]
fn a_write_waits_until_the_cluster_version_is_known() {
    for (version, requests, output) in
        [(ClusterVersion::V9, 1, vec![]), (ClusterVersion::V8, 0, vec!["-ERR"])]
    {
        let mut driver = Driver::without_version(&LimitsSection::default());
        assert_eq!(
            driver.run("SET k v\n"),
            DriverAction::Execute(Box::new(ServerCommand::LearnVersion(ClusterVersion::V9)))
        );
        driver.connection.settings.raise_version(version);
        driver.connection.complete_command(Reply::Ok);
        assert_eq!(driver.run(""), READ);
        assert_eq!(driver.requests.len(), requests);
        assert_eq!(driver.send_words(), output);
    }
}

#[test]
fn a_transaction_that_is_refused_for_lack_of_the_version_keeps_its_watches() {
    let mut driver = Driver::without_version(&LimitsSection::default());
    driver.watch(0);
    driver.run("MULTI\nHSET h f v\nEXEC\n");
    driver.connection.complete_command(Reply::busy("try again"));
    driver.run("");
    assert!(driver.pause());
    assert_eq!(driver.send_words(), ["+OK", "+OK", "-TRYAGAIN", "-TRYAGAIN"]);
    driver.connection.settings.raise_version(ClusterVersion::OLDEST_SERVED);
    driver.run("MULTI\nINCR n\nEXEC\n");
    assert_eq!(driver.watched_at(), [7]);
}
