//! `Admin::redrive` with a full partition, foreign records, and originals that are gone.

use std::time::Duration;

use waymark_client::{
    Client, DeleteRecordsBefore, NewTopic, ProducerRecord, RedriveOptions, RedriveReport,
    ShareConsumer,
};
use waymark_proto::dead_letter;

use super::{GROUP, queue, send, set, submit, take, until_all_are_finished, worker};
use crate::cluster::{Cluster, TOPIC};

const LETTERS: &str = "letters";

async fn queue_with_letters() -> (Cluster, Client) {
    let (cluster, client) = queue(1, 1).await;
    let letters = NewTopic::new(LETTERS).config("errors.deadletterqueue.group.enable", "true");
    client.admin().create_topic(letters.partitions(1)).await.unwrap();
    set(&client, "errors.deadletterqueue.topic.name", LETTERS).await;
    set(&client, "errors.deadletterqueue.copy.record.enable", "true").await;
    (cluster, client)
}

async fn reject(client: &Client, worker: &ShareConsumer, count: usize) {
    for job in take(worker, count).await {
        worker.reject(&job);
    }
    until_all_are_finished(client).await;
}

async fn redrive(client: &Client, options: RedriveOptions) -> RedriveReport {
    client.admin().redrive(GROUP, options).await.unwrap()
}

#[tokio::test]
async fn a_redrive_stops_at_a_full_partition_and_the_next_goes_on_without_a_repeat() {
    let (_cluster, client) = queue_with_letters().await;
    submit(&client, 1, 250).await;
    let worker = worker(&client).await;
    reject(&client, &worker, 250).await;
    set(&client, "share.partition.max.record.locks", "100").await;
    assert_eq!(redrive(&client, RedriveOptions::default().dry_run(true)).await.reopened, 250);
    let first = redrive(&client, RedriveOptions::default().patience(Duration::ZERO)).await;
    assert_eq!((first.reopened, first.remaining), (100, 150));

    let mut offsets = Vec::new();
    let work = async {
        while offsets.len() < 250 {
            for job in take(&worker, 1).await {
                assert_eq!(job.delivery_count, 1);
                offsets.push(job.offset);
                worker.accept(&job);
            }
        }
    };
    let (second, ()) = tokio::join!(redrive(&client, RedriveOptions::default()), work);
    assert_eq!((second.reopened, second.unfinished, second.remaining), (150, 0, 0));
    offsets.sort_unstable();
    assert!(offsets.into_iter().eq(0..250));
    assert_eq!(redrive(&client, RedriveOptions::default()).await.reopened, 0);
}

#[tokio::test]
async fn a_redrive_skips_foreign_records_and_reports_originals_that_are_gone() {
    let (cluster, client) = queue_with_letters().await;
    let admin = client.admin();
    let id = admin.describe_topic(TOPIC).await.unwrap().id;
    let letter = |topic, group: &'static str, partition: &'static str| {
        ProducerRecord::new(topic)
            .header(dead_letter::GROUP, group)
            .header(dead_letter::TOPIC, TOPIC)
            .header(dead_letter::TOPIC_ID, id.to_string())
            .header(dead_letter::PARTITION, partition)
            .header(dead_letter::OFFSET, "1")
    };
    let foreign = [("others", "0"), (GROUP, "-1"), (GROUP, "9")];
    send(&client, vec![ProducerRecord::new(LETTERS); 2]).await;
    // Otherwise the node marks them as forged, and the redrive never reads their other headers.
    cluster.run("topic alter letters --set errors.deadletterqueue.group.enable=false");
    send(&client, foreign.map(|(group, partition)| letter(LETTERS, group, partition))).await;
    cluster.run("topic alter letters --set errors.deadletterqueue.group.enable=true");
    // These jobs are letters themselves, so their letters have each header twice.
    send(&client, vec![letter(TOPIC, "others", "5").value("job"); 3]).await;
    let worker = worker(&client).await;
    reject(&client, &worker, 3).await;
    let first_records = [TOPIC, LETTERS].map(|topic| ((topic, 0), DeleteRecordsBefore::Offset(1)));
    admin.delete_records(first_records).await.unwrap();
    let report = redrive(&client, RedriveOptions::default()).await;
    assert_eq!((report.reopened, report.gone, report.skipped), (2, 1, 4), "{report:?}");
    assert_eq!((report.missing[0].offset, report.missing[0].is_topic_gone), (0, false));

    reject(&client, &worker, 2).await;
    admin.delete_topics([TOPIC]).await.unwrap();
    admin.create_topic(NewTopic::new(TOPIC).partitions(1)).await.unwrap();
    submit(&cluster.client().await, 1, 3).await;
    let report = redrive(&client, RedriveOptions::default()).await;
    assert_eq!((report.reopened, report.topic_gone, report.skipped), (0, 3, 0), "{report:?}");
    assert_eq!(report.copies_kept, 3, "the first redrive has kept one copy");
    assert_eq!(take(&worker, 3).await.len(), 3, "the worker follows the new topic");
}
