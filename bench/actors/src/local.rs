//! The table of what actors cost in one process. Each measurement has a process of its own, so that none inherits the
//! memory of another.

use std::process::Command;

use anyhow::{Context as _, Result, bail};

use crate::cases::{Case, Cost};
use crate::libraries::{Actix, Kameo, Quorate, Ractor};
use crate::{output_of, protoactor};

type Run = fn(Case) -> Cost;

/// Ours is first.
const LIBRARIES: [(&str, Run); 4] = [
    ("quorate", Case::run::<Quorate>),
    ("kameo", Case::run::<Kameo>),
    ("ractor", Case::run::<Ractor>),
    ("actix", Case::run::<Actix>),
];

/// The libraries take turns this often, and the best round of each counts. Noise only ever adds time.
const ROUNDS: usize = 5;

/// A library that would need more memory than this for a million actors is not asked to.
const MILLION_BYTES_MAX: f64 = 2e9;

/// Measures everything, and prints the table.
pub fn compare() -> Result<()> {
    println!("{:34}{}", "per operation (times ours)", LIBRARIES.map(|(name, _)| format!("{name:>18}")).concat());
    let timed = |title, case| best(case, |_| true).inspect(|costs| print_times(title, costs));
    timed("tell, one thread", Case::Tell)?;
    let told = timed("tell, two threads", Case::TellAcross)?;
    let asked = timed("ask", Case::Ask)?;
    let spawned = timed("spawn", Case::Spawn)?;
    print_row("idle actor, bytes", &spawned, |cost| cost.bytes);

    let fits = |cost: Cost| cost.bytes * Case::Million.operations() as f64 <= MILLION_BYTES_MAX;
    let million = best(Case::Million, |library| spawned[library].is_some_and(fits))?;
    print_row("a million actors, ms of CPU", &million, |cost| cost.cpu_ns);
    print_row("a million actors, MB", &million, |cost| cost.bytes);

    let [told, asked, spawned] = [told[0], asked[0], spawned[0]].map(|ours| ours.expect("ours always takes part"));
    let Some(go) = protoactor::measure(&["spawn", "tell", "ask"])? else { return Ok(()) };
    protoactor::print_heading("by the clock");
    protoactor::print_row("tell, two threads, ns", told.wall_ns, 1e3 / go.get("tell")?);
    protoactor::print_row("ask, ns", asked.wall_ns, go.get("ask")?);
    protoactor::print_row("spawn, ns", spawned.wall_ns, go.get("spawn")?);
    protoactor::print_row("idle actor, bytes", spawned.bytes, go.get("idle")?);
    Ok(())
}

/// Measures one thing in this process, and prints it for [`compare`].
pub fn measure(library: &str, case: &str) -> Result<()> {
    let (_, run) = LIBRARIES.iter().find(|(name, _)| *name == library).context("no such library")?;
    let case = Case::ALL.into_iter().find(|known| format!("{known:?}") == case).context("no such case")?;
    let Cost { cpu_ns, wall_ns, bytes } = run(case);
    println!("{cpu_ns:.1} {wall_ns:.1} {bytes:.1}");
    Ok(())
}

fn best(case: Case, takes_part: impl Fn(usize) -> bool) -> Result<Vec<Option<Cost>>> {
    let mut costs = vec![None::<Cost>; LIBRARIES.len()];
    for library in (0..ROUNDS).flat_map(|_| 0..LIBRARIES.len()).filter(|library| takes_part(*library)) {
        let cost = in_own_process(LIBRARIES[library].0, case)?;
        let best = costs[library].get_or_insert(cost);
        (best.cpu_ns, best.wall_ns) = (best.cpu_ns.min(cost.cpu_ns), best.wall_ns.min(cost.wall_ns));
    }
    Ok(costs)
}

fn in_own_process(library: &str, case: Case) -> Result<Cost> {
    let output = output_of(Command::new(std::env::current_exe()?).args([library, &format!("{case:?}")]))?;
    match output.split_whitespace().map(str::parse).collect::<Result<Vec<f64>, _>>()?[..] {
        [cpu_ns, wall_ns, bytes] => Ok(Cost { cpu_ns, wall_ns, bytes }),
        _ => bail!("not three numbers: {output}"),
    }
}

fn print_times(title: &str, costs: &[Option<Cost>]) {
    print_row(&format!("{title}, ns of CPU"), costs, |cost| cost.cpu_ns);
    print_row(&format!("{title}, ns"), costs, |cost| cost.wall_ns);
}

fn print_row(title: &str, costs: &[Option<Cost>], value: impl Fn(Cost) -> f64) {
    let ours = costs[0].map_or(f64::NAN, &value);
    let cell = |theirs: f64| format!("{theirs:.0} ({:.1}x)", theirs / ours);
    let cells = costs.iter().map(|cost| format!("{:>18}", cost.map(&value).map_or("too large".to_owned(), cell)));
    println!("{title:34}{}", cells.collect::<String>());
}
