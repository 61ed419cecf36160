//! What becomes of a survey of all agents.

use quorate_doctor::*;

use crate::cluster::*;

fn client(number: usize) -> Surveyed {
    Surveyed { name: format!("c{number:05}"), is_server: false }
}

fn findings(tally: &Tally, naming: Naming) -> Vec<Finding> {
    diagnose(&Evidence { fleet: Fleet::surveyed(&tally.survey_for("c"), naming), ..sound() })
}

fn open_report(number: usize) -> NodeReport {
    let api_address = Some(format!("10.0.{}.{}:8500", number / 256, number % 256));
    let exposure = Exposure { api_address, allows_when_down: true, ..Exposure::default() };
    NodeReport { exposure, ..NodeReport::default() }
}

#[test]
fn ten_thousand_agents_with_the_same_problems_make_a_small_survey_and_one_finding_for_each() {
    let mut tally = Tally::default();
    for number in 0..10_000 {
        tally.add_report(&client(number), open_report(number), None);
        tally.add_symptom(&client(number), Symptom::DnsHidesInstances);
    }
    let survey = tally.survey_for("c");
    assert!(format!("{survey:?}").len() < 1_000, "{survey:?}");
    assert_eq!(Fleet::surveyed(&survey, Naming::Named).examined_count(), 10_000);
    let found = findings(&tally, Naming::Named);
    assert!(found[0].is(Code::DnsHidesServices) && found[1].is(Code::AclsAllowWhenDown) && found.len() == 2);
    for finding in found {
        assert!(finding.message.contains("c00007 and 9992 more client agents"), "{finding:?}");
        assert_eq!(finding.nodes.len(), 8);
    }
}

#[test]
fn client_agents_are_only_counted_for_a_caller_that_may_not_read_them() {
    let mut tally = Tally::default();
    tally.add_report(&client(1), open_report(1), Some(Symptom::ClockAhead));
    tally.add_symptom(&client(2), Symptom::ChecksDiffer);
    tally.add_symptom(&Surveyed { name: "s1".into(), is_server: true }, Symptom::ChecksDiffer);
    let found = findings(&tally, Naming::Counted);
    assert_eq!(outline(&found), ["catalog-differs s1", "clock-offset", "acls-allow-when-down"]);
    assert!(found[0].message.ends_with("for s1 and 1 client agent."), "{found:?}");
    assert!(!format!("{found:?}").contains("c0000"), "{found:?}");
}

#[test]
fn the_agent_that_asks_is_not_reported_twice() {
    let mut tally = Tally::default();
    tally.add_report(&Surveyed { name: "c".into(), is_server: false }, open_report(0), Some(Symptom::ClockBehind));
    assert_eq!(findings(&tally, Naming::Named), []);
}

#[test]
fn what_does_not_fit_into_a_survey_is_listed_as_not_examined() {
    let mut tally = Tally::default();
    for number in 0..1_000 {
        let report = NodeReport { unsaved_tokens: vec![number.to_string()], ..NodeReport::default() };
        tally.add_report(&client(number), report, None);
        tally.add_symptom(&client(1_000 + number), Symptom::CutOff(number.to_string()));
    }
    let survey = tally.survey_for("c");
    let cut_off = survey.symptoms.iter().filter(|(symptom, _)| matches!(symptom, Symptom::CutOff(_)));
    assert_eq!(cut_off.map(|(_, group)| group.client_count).sum::<usize>(), 1_000);
    assert_eq!(survey.reports.len() + survey.symptoms[&Symptom::LeftOut].client_count, 1_000);
    let found = findings(&tally, Naming::Named);
    assert!(found.len() < 70 && found.last().unwrap().is(Code::NotExamined), "{:?}", outline(&found));
}

#[test]
fn a_server_that_is_down_is_not_reported_again_for_missing_the_survey() {
    let mut tally = Tally::default();
    tally.add_symptom(&Surveyed { name: "s1".into(), is_server: true }, Symptom::Silent);
    assert_eq!(outline(&findings(&tally, Naming::Named)), ["not-examined s1"]);
    let found = found_after(|it| {
        it.fleet = Fleet::surveyed(&tally.survey_for("c"), Naming::Named);
        kill(it, 1);
    });
    assert_eq!(found, ["no-failure-tolerance s1", "server-unreachable s1"]);
}

#[test]
fn a_missing_survey_and_unread_certificates_are_not_passed_over() {
    assert_eq!(found_after(|it| it.fleet = Fleet::unknown("why".into())), ["not-examined"]);
    let unread = vec![CertificateFiles::NotRead];
    assert_eq!(found_after(|it| examined(it, 0).report.certificate_files = unread), ["not-examined s0"]);
}
