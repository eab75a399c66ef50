//! Each case spoils the results of a faultless run, and names exactly the violations to be found.

use super::{Lasting, check, value};
use std::collections::BTreeMap;
use std::fs;

/// The lines of each file.
struct Results(BTreeMap<&'static str, Vec<String>>);

impl Results {
    /// Client 1 ended well with 600 values. Client 2 was killed when it had read 400, with 300
    /// acknowledged and 350 decided. Its second start ended well with 100. Learner 2 was killed
    /// within a line.
    fn new() -> Results {
        let mut order = Vec::new();
        for number in 1..=600 {
            order.push(value("c1-1", number));
            order.extend((number <= 350).then(|| value("c2-1", number)));
            order.extend((351..=450).contains(&number).then(|| value("c2-2", number - 350)));
        }
        let killed = [&order[..350], &["c1-".into()]].concat();
        let results =
            Results([("learn1.1", order.clone()), ("learn2.1", killed), ("learn2.2", order)].into());
        let results = results.append("client1.1.sent", "200\n600\n").append("client1.1.acked", "17\n600\n");
        let results = results.append("client2.1.sent", "200\n400\n").append("client2.1.acked", "100\n300\n");
        let results = results.append("client2.2.sent", "100\n").append("client2.2.acked", "100\n");
        results.append("client1.1.done", "").append("client2.2.done", "")
    }

    fn edit(mut self, file: &'static str, change: impl Fn(&mut Vec<String>)) -> Results {
        change(self.0.entry(file).or_default());
        self
    }

    fn append(self, file: &'static str, text: &str) -> Results {
        self.edit(file, |lines| lines.push(text.into()))
    }

    fn copy(self, from: &str, skipped: usize, to: &'static str) -> Results {
        let copy = self.0[from][skipped..].to_vec();
        self.edit(to, |lines| lines.clone_from(&copy))
    }

    fn without(mut self, prefix: &str) -> Results {
        self.0.retain(|name, _| !name.starts_with(prefix));
        self
    }

    /// Changes the same lines in all outputs, which no comparison between them can notice.
    fn replace(mut self, prefix: &str, change: impl Fn(&str) -> String) -> Results {
        let lines = self.0.values_mut().flatten();
        lines.filter(|line| line.starts_with(prefix)).for_each(|line| *line = change(line));
        self
    }

    fn drop(self, prefix: &str) -> Results {
        self.replace(prefix, |_| String::new())
    }

    /// Nobody was there from the first value to the last.
    fn late(self) -> Results {
        let results = self.copy("learn1.1", 499, "learn1.2").copy("learn1.1", 499, "learn2.2");
        results.edit("learn1.1", |lines| lines.truncate(600))
    }

    fn violations(self, lasting: Option<Lasting>) -> String {
        let directory = tempfile::tempdir().unwrap();
        self.0
            .iter()
            .for_each(|(name, lines)| fs::write(directory.path().join(name), lines.concat()).unwrap());
        Vec::from_iter(check(directory.path(), lasting).violations.into_keys()).join(" ")
    }
}

#[track_caller]
fn expect(kinds: &str, spoil: impl FnOnce(Results) -> Results) {
    assert_eq!(spoil(Results::new()).violations(None), kinds);
}

#[test]
fn what_kills_leave_behind_is_no_violation() {
    expect("", |run| run);
    expect("", |run| (301..=350).fold(run, |run, unacknowledged| run.drop(&value("c2-1", unacknowledged))));
    expect("", |run| run.append("client2.1.acked", "3"));
    expect("", |run| run.without("client2.1.acked"));
    expect("", |run| run.copy("learn1.1", 0, "learn2.1"));
    expect("", Results::late);
}

#[test]
fn outputs_must_be_pieces_of_one_order() {
    expect("divergence", |run| run.edit("learn2.2", |lines| lines.swap(609, 610)));
    expect("divergence", |run| run.edit("learn2.1", |lines| lines.swap(9, 10)));
    expect("divergence invented lost", |run| run.edit("learn2.2", |lines| lines[1049].truncate(11)));
    expect("divergence", |run| run.copy("learn1.1", 0, "learn2.1").append("learn2.1", "c2-2-00000101\n"));
    expect("divergence lost", |run| run.late().edit("learn1.1", |lines| lines.truncate(400)));
    expect("divergence", |run| run.late().edit("learn2.2", |lines| lines.swap(9, 10)));
    expect("divergence", |run| run.late().edit("learn2.2", |lines| lines.truncate(300)));
}

#[test]
fn missing_values_are_found() {
    expect("gap", |run| run.drop("c2-1-00000320"));
    expect("gap lost", |run| run.drop("c2-1-00000220"));
    expect("gap lost", |run| run.late().drop("c1-1-00000290"));
    expect("lost", |run| run.drop("c1-1-00000600"));
    expect("lost", |run| run.drop("c2-1-000003"));
    expect("lost", |run| run.edit("learn2.2", |lines| lines.truncate(1045)));
    expect("lost", |run| run.append("client1.1.sent", "700\n"));
}

#[test]
fn repeated_and_reordered_values_are_found() {
    let (early, late) = (value("c1-1", 320), value("c1-1", 321));
    expect("duplicate", |run| run.replace(&early, |line| line.repeat(2)));
    expect("duplicate", |run| run.append("learn1.1", &early).append("learn2.2", &early));
    expect("duplicate gap", |run| run.drop("c2-1-00000321").replace("c2-1-00000330", |line| line.repeat(2)));
    expect("order", |run| run.drop(&early).replace(&late, |line| [line, &early].concat()));
    expect("divergence order", |run| run.edit("learn2.2", |lines| lines.swap(638, 640)));
}

#[test]
fn values_that_nobody_sent_are_found() {
    for text in
        ["c9-1-00000001", "c1-2-00000001", "c2-1-00000401", "c1-1-00000000", "nonsense", "", "c1-1-321"]
    {
        expect("invented", |run| run.replace("c1-1-00000350", |line| format!("{line}{text}\n")));
    }
    expect("gap invented lost", |run| run.replace("c1-1-00000320", |line| line.replace("c1", "c3")));
    for end in ["x\n", "xy\n"] {
        expect("gap invented lost", |run| run.replace("c1-1-00000500", |line| line.replace("xx\n", end)));
    }
}

#[test]
fn missing_files_are_no_success() {
    expect("incomplete", |run| run.without("learn"));
    expect("incomplete", |run| run.drop("c"));
    expect("incomplete", |run| run.without("client"));
    assert!(!check("/nonexistent".as_ref(), None).is_ok());
}

#[test]
fn a_lasting_fault_excuses_only_its_own_learner_for_being_behind() {
    let behind = || Results::new().edit("learn2.2", |lines| lines.truncate(700)).append("learn1.1", "17\n");
    assert_eq!(behind().violations(Some(Lasting { struck_learner: Some(2) })), "");
    assert_eq!(behind().violations(Some(Lasting { struck_learner: None })), "lost");
}
