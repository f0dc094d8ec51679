//! Tests following a file over an automation's copy. `ann` sends `/a`, and `bob` finds its copy at `/ann/out/a.41`.

use flotilla_archive::*;
use flotilla_model::command::*;
use flotilla_model::*;

use crate::log::*;
use crate::node::Node;

struct Office {
    log: Log,
    id: AutomationId,
}

impl Office {
    fn new(level: u32) -> Office {
        let mut log = Log::new(1, 1);
        log.run(Command::RaiseFeatureLevel(level));
        log.create("ann", 0);

        let copy_to = Some(Destination { folder: None, path: "/out".into() });
        let spec = AutomationSpec { copy_to, after_seconds: 1, digest_seconds: 60, ..AutomationSpec::default() };
        let name = Name::parse("orders").unwrap();
        log.run(AutomationSpec::put(Put { name: name.clone(), expected: WriteCondition::Absent, spec }));

        let id = log.state.record::<AutomationSpec>(&name).unwrap().id();
        let mut office = Office { log, id };
        office.step(AutomationStep::Claim(Queue::Files));
        office
    }

    fn step(&mut self, step: AutomationStep) {
        self.log.run_on_node(Command::Automation(Box::new(AutomationCommand { id: self.id.clone(), step }))).unwrap();
    }

    fn record(&mut self, line: &str) -> u64 {
        self.log.record(report(line))
    }

    /// Logs the outcome of the job of an event, and returns its number.
    fn deliver(&mut self, job: u64) -> u64 {
        let report = OutcomeReport {
            outcome: flotilla_model::Outcome::Copied,
            username: Some(name("ann")),
            job,
            path: b"/a".into(),
            copied_to: b"/out/a.41".into(),
            ..OutcomeReport::default()
        };
        let mark =
            QueueStep::Mark { subject: "test".into(), value: Some(MarkValue::Fired(job)), report: Some(report.into()) };

        self.step(AutomationStep::Run(Queue::Files, mark));
        self.log.state.last_event_number()
    }

    /// Returns the life of the file that has had a user's path just after an event.
    async fn life(&self, user: &str, path: &str, at: u64) -> Vec<u64> {
        let until_time = self.log.events[at as usize - 1].wall.0 + 1;
        let filter = EventFilter { username: user.into(), path: path.into(), until_time, ..EventFilter::default() };
        let node = Node::new(&self.log, &self.log.events);
        numbers(&node.history.file_life(&node.state(), filter).await.events)
    }
}

#[tokio::test]
async fn a_copy_is_followed_from_its_source_its_target_and_its_later_name() {
    let mut office = Office::new(level::DELIVERY_PLACES);
    let mut expected = vec![office.record("ann upload /a.part"), office.record("ann rename /a.part /a")];
    expected.push(office.deliver(expected[1]));
    for line in ["bob download /ann/out/a.41", "bob rename /ann/out/a.41 /done", "bob delete /done"] {
        expected.push(office.record(line));
    }

    for (user, path) in [("ann", "/a"), ("bob", "/ann/out/a.41"), ("bob", "/done")] {
        assert_eq!(office.life(user, path, expected[5]).await, expected, "{path}");
    }
}

#[tokio::test]
async fn each_copy_of_a_name_has_its_own_sender_and_fetcher_however_late_its_outcome_is() {
    // A letter is an outcome, and a digit is the removal of that copy.
    for order in ["a0b1c2", "0a1b2c", "012abc", "0ab1c2", "a01bc2", "01ab2c"] {
        let mut office = Office::new(level::DELIVERY_PLACES);
        let mut files = [0, 1, 2].map(|_| vec![office.record("ann upload /a")]);

        let mut removals = Vec::new();
        for step in order.bytes() {
            if step.is_ascii_digit() {
                removals.push(office.record("bob delete /ann/out/a.41"));
                files[usize::from(step - b'0')].extend(removals.last());
            } else {
                let file = &mut files[usize::from(step - b'a')];
                file.push(office.deliver(file[0]));
            }
        }

        for (file, removal) in files.iter().zip(removals) {
            assert_eq!(&office.life("bob", "/ann/out/a.41", removal).await, file, "{order}");
        }
    }
}

#[tokio::test]
async fn a_copy_gets_no_event_of_another_file_of_its_name() {
    let mut office = Office::new(level::DELIVERY_PLACES);
    office.record("bob download /ann/out/a.41");
    let mut expected = vec![office.record("ann upload /a")];
    expected.push(office.deliver(expected[0]));
    expected.push(office.record("ann delete /a"));

    // Another program has taken the first copy.
    let next = office.record("ann upload /a");
    let later = [next, office.deliver(next), office.record("bob download /ann/out/a.41")];

    assert_eq!(office.life("ann", "/a", expected[2]).await, expected);
    assert_eq!(office.life("bob", "/ann/out/a.41", later[2]).await, later);
}

#[tokio::test]
async fn the_name_of_a_copy_finds_its_outcome_only_from_the_level_on() {
    for (level, is_found) in [(level::DELIVERY_PLACES, true), (level::DELIVERY_PLACES - 1, false)] {
        let mut office = Office::new(level);
        let job = office.record("ann upload /a");
        let outcome = office.deliver(job);
        office.record("cy upload /b");

        let node = Node::new(&office.log, &office.log.events);
        let newer = NewerConditions { name_part: NamePart::new("A.4"), ..NewerConditions::default() };
        for filter in
            [EventFilter { name: "a.41".into(), ..Default::default() }, EventFilter { newer, ..Default::default() }]
        {
            assert_eq!(numbers(&node.find(filter).await.events).contains(&outcome), is_found);
        }
    }
}
