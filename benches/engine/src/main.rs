//! Benchmarks the engine against other caches. `benches/README.md` explains the table.
//!
//! The table is printed, or replaces the text between the markers of a file that is named. `--only NAME` measures one
//! cache, `--row TEXT` only the rows that begin with that text, and `--runs N` sets the number of runs (5).
//!
//! Three options run other benchmarks instead:
//! - `--background`: how much the expiry and scanning of a million items slow down reads.
//! - `--roles N`: how long a change of primaries or of the eviction policy takes with N items.
//! - `--structures`: the cost of accessing one member in small and large structures.

mod background;
mod caches;
mod keys;
#[path = "../../../src/memory.rs"]
mod memory;
mod ringhold;
mod roles;
mod structures;
mod table;
mod work;

use std::sync::Arc;

use anyhow::{Context as _, Result};

use table::Table;

#[global_allocator]
static ALLOCATOR: memory::Allocator = memory::Allocator;

fn main() -> Result<()> {
    memory::prepare();
    let mut arguments = std::env::args().skip(1);
    let (mut file, mut only, mut row, mut runs) = (None, None, String::new(), 5);
    while let Some(argument) = arguments.next() {
        let mut value = || arguments.next().with_context(|| format!("{argument} needs a value"));
        match argument.as_str() {
            "--background" => return background::measure(),
            "--structures" => {
                structures::measure();
                return Ok(());
            }
            "--roles" => {
                roles::measure(value()?.parse().context("--roles takes a number of items")?);
                return Ok(());
            }
            "--only" => only = Some(value()?),
            "--row" => row = value()?,
            "--runs" => runs = value()?.parse().context("--runs takes a number")?,
            _ => file = Some(argument),
        }
    }
    let makers = caches::ALL.iter().filter(|(name, _)| only.as_ref().is_none_or(|only| only == name));
    let makers: Vec<_> = makers.collect();
    let inputs = Arc::new(work::Inputs::new());
    let mut table = Table::default();
    for run in 0..runs {
        for threads in work::THREADS {
            for maker in &makers {
                work::measure(maker, threads, (&row, &inputs), &mut |work, cost| {
                    eprintln!("{} x{threads} {}: {:.0} / {:.0}", maker.0, work.title(), cost.cpu, cost.wall);
                    table.add(work, threads, maker.0, cost);
                });
            }
        }
        eprintln!("run {} of {runs} is done", run + 1);
    }
    let names: Vec<_> = makers.iter().map(|(name, _)| *name).collect();
    let text = table.to_markdown(&names);
    match file {
        Some(file) => table::write_into(&file, &text),
        None => {
            print!("{text}");
            Ok(())
        }
    }
}
