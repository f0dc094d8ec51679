//! Takes the next jobs of one folder through each step together, so that they share its log entry.
//!
//! Each step goes through the jobs in their order. A later job that fails only ends the batch before itself. It is the
//! first of the next batch, and its failure counts there.

use flotilla_model::{Destination, Outcome};
use tokio::time::{Instant, timeout};

use super::{Delivery, Leg, Stop, log_news};
use crate::jobs::automations::order::SECOND_LOOK;
use crate::jobs::automations::queue::BATCH_TIME;

/// Leaves in `jobs` those that are complete, and returns their outcome. After an error only the first one is left.
pub(in crate::jobs::automations) async fn deliver(jobs: &mut Vec<Delivery<'_>>) -> Result<Outcome, Stop> {
    let automation = jobs[0].automation;
    let spec = &automation.spec;
    if !spec.has_destination() {
        jobs.truncate(1);
        return Err(Stop::failed("the automation no longer copies or moves"));
    }

    if let Some(to) = &spec.copy_to {
        publish_all(jobs, Leg::Copy, to).await.map_err(|stop| stop.on_the_way(to))?;
    }
    let Some(to) = &spec.move_to else { return Ok(Outcome::Copied) };

    publish_all(jobs, Leg::Move, to).await.map_err(|stop| stop.on_the_way(to))?;
    remove_sources(jobs).await.map_err(|stop| stop.on_the_way(to))?;
    Ok(Outcome::Moved)
}

/// Ends the batch before the job that has stopped. Fails if that is the first.
fn end_before(jobs: &mut Vec<Delivery<'_>>, at: usize, stop: Stop) -> Result<(), Stop> {
    jobs.truncate(at.max(1));
    if at == 0 { Err(stop) } else { Ok(()) }
}

async fn publish_all(jobs: &mut Vec<Delivery<'_>>, leg: Leg, to: &Destination) -> Result<(), Stop> {
    prepare_all(jobs, leg, to).await?;

    if let Err((at, stop)) = log_and_publish(jobs).await {
        for job in &mut jobs[at..] {
            job.withdraw().await;
        }
        end_before(jobs, at, stop)?;
    }

    // The outcome of a job that only copies follows at once.
    if jobs[0].automation.spec.move_to.is_some()
        && let Err(failure) = log_news(jobs).await
    {
        return end_before(jobs, 0, failure.into());
    }
    Ok(())
}

async fn prepare_all(jobs: &mut Vec<Delivery<'_>>, leg: Leg, to: &Destination) -> Result<(), Stop> {
    let mut reserved = Vec::new();
    let mut first_ready_at = None;

    for at in 0..jobs.len() {
        if first_ready_at.is_some_and(|since: Instant| since.elapsed() >= BATCH_TIME) {
            jobs.truncate(at);
            break;
        }
        if let Err(stop) = Box::pin(jobs[at].prepare(leg, to, &reserved)).await {
            return end_before(jobs, at, stop);
        }

        reserved.extend(jobs[at].prepared.as_ref().map(|prepared| prepared.publication.shown.clone()));
        first_ready_at.get_or_insert_with(Instant::now);
    }
    Ok(())
}

/// A failure comes with the position of its job.
async fn log_and_publish(jobs: &mut [Delivery<'_>]) -> Result<(), (usize, Stop)> {
    log_news(jobs).await.map_err(|failure| (0, failure.into()))?;
    for (at, job) in jobs.iter_mut().enumerate() {
        Box::pin(job.publish()).await.map_err(|stop| (at, stop))?;
    }
    Ok(())
}

async fn remove_sources(jobs: &mut Vec<Delivery<'_>>) -> Result<(), Stop> {
    let mut missed = Vec::new();
    for at in 0..jobs.len() {
        match Box::pin(jobs[at].remove_source()).await {
            Ok(true) => {}
            Ok(false) => missed.push(jobs[at].event.number),
            Err(stop) => {
                end_before(jobs, at, stop)?;
                break;
            }
        }
    }

    // The event of a rename that has taken a source away may be on its way. Its job then only removes the source.
    let first = &jobs[0];
    if !missed.is_empty() {
        let are_superseded = first.session.await_state(|_| !missed.iter().any(|job| first.run.is_pending(*job)));
        let _ = timeout(SECOND_LOOK, are_superseded).await;
    }
    Ok(())
}
