//! Holds the description to the routes, and the committed files to the description.

use std::collections::BTreeSet;
use std::path::Path;

use super::operation::Operation;
use super::{derived, document, examples, pages, topics};
use crate::routes;

fn operations() -> Vec<Operation> {
    topics::all().into_iter().flat_map(|topic| topic.operations).collect()
}

fn reference() -> std::path::PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference")
}

#[test]
fn the_operations_are_the_routes() {
    let described = BTreeSet::from_iter(operations().iter().map(|it| (it.method, it.route().pattern)));
    let served = BTreeSet::from_iter(routes::described().map(|it| (it.method, it.pattern)));
    let missing = Vec::from_iter(served.difference(&described));
    assert!(missing.is_empty(), "describe these routes in src/routes/openapi/description/topics: {missing:?}");
    let extra = Vec::from_iter(described.difference(&served));
    assert!(extra.is_empty(), "these are described, but not served: {extra:?}");
}

#[test]
fn a_body_has_a_schema() {
    for operation in operations() {
        assert_eq!(operation.body.is_some(), operation.verb().takes.body, "{} {}", operation.method, operation.path);
    }
}

#[test]
fn each_operation_has_an_example() {
    for topic in topics::all() {
        let shown = BTreeSet::from_iter(examples::of(&topic).iter().map(|example| example.operation));
        let lacking = topic.operations.iter().filter(|it| !it.is_stub && !shown.contains(it.id)).map(|it| it.path);
        let lacking = Vec::from_iter(lacking);
        assert!(lacking.is_empty(), "add examples of {lacking:?} to tests/examples/{}.txt", topic.name);
    }
}

#[test]
fn the_document_and_its_pages_are_current() {
    let topics = Vec::from_iter(topics::all().into_iter().map(|topic| {
        let examples = examples::of(&topic);
        (topic, examples)
    }));
    let document = document::build(&topics);
    let unused = Vec::from_iter(derived::refined_types().filter(|it| document["components"]["schemas"][it].is_null()));
    assert!(unused.is_empty(), "derived.rs refines types that the document lacks: {unused:?}");
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("openapi.json");
    quorate_transcript::settle(&path, &document::to_text(&document));

    let folder = reference().join("api");
    let mut pages = pages::render(&topics, &document);
    pages.sort();
    for (file, text) in &pages {
        quorate_transcript::settle(&folder.join(file), text);
    }
    let files = Vec::from_iter(quorate_transcript::contents(&folder).into_iter().map(|(file, _)| file));
    assert_eq!(files, Vec::from_iter(pages.into_iter().map(|(file, _)| file)), "delete the pages without a topic");
}
