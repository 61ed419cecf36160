//! Measures quorate-grid. See the README.

mod chain;
mod graph;
mod jobs;
#[cfg(feature = "hosts")]
mod keyed;
mod measure;
mod nexmark;
mod parallel;
mod peers;
#[cfg(feature = "hosts")]
mod snapshots;

fn main() {
    let cases: [(&str, fn()); _] = [
        ("chain", chain::run),
        ("graph", graph::run),
        ("parallel", parallel::run),
        ("jobs", jobs::run),
        ("nexmark", nexmark::run),
        #[cfg(feature = "hosts")]
        ("keyed", keyed::run),
        #[cfg(feature = "hosts")]
        ("snapshots", snapshots::run),
    ];
    let wanted: Vec<_> = std::env::args().skip(1).collect();
    #[cfg(feature = "hosts")]
    if keyed::serve(&wanted) {
        return;
    }
    if let Some(unknown) = wanted.iter().find(|it| cases.iter().all(|(name, _)| name != it)) {
        eprintln!("there is no case {unknown}; the cases are {}", cases.map(|(name, _)| name).join(", "));
        std::process::exit(2);
    }
    cases.iter().filter(|(name, _)| wanted.is_empty() || wanted.iter().any(|it| it == name)).for_each(|(_, run)| run());
}
