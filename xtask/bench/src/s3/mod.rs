//! Closed loops against running S3 endpoints of any make, over HTTP/1.1 with presigned requests.
//!
//! `tests/s3/bench/run.mjs` starts the stores and runs this.

mod connection;
mod endpoint;
mod workload;

use std::time::{Duration, Instant};

use clap::Args;
use futures_util::future::try_join_all;
use serde::Serialize;

use crate::large::median;
use crate::{Failure, usage};
use endpoint::Endpoint;
use workload::{WORKLOADS, Workload};

/// A store is idle once it uses less than a quarter of a core for this long.
const IDLE_FOR: Duration = Duration::from_millis(100);
const IDLE_WAIT_MAX: Duration = Duration::from_secs(10);

/// What `cargo xtask bench --s3` takes.
#[derive(Args)]
pub(crate) struct S3Arguments {
    /// A store to measure; repeat it to compare several. Requests go round its http URLs. With an empty KEY_ID they go to
    /// Holdfast's /o/ routes, and SECRET is a bearer token
    #[arg(long, required = true, value_name = "NAME,KEY_ID,SECRET,URL[,URL...]")]
    target: Vec<String>,
    /// The local processes of a target, whose CPU time is then reported
    #[arg(long, value_name = "NAME,PID[,PID...]")]
    processes: Vec<String>,
    /// An existing bucket. The objects under holdfast-bench/ are overwritten, and stay
    #[arg(long, default_value = "bench")]
    bucket: String,
    /// The region to sign for
    #[arg(long, default_value = "us-east-1")]
    region: String,
    /// Seconds for each cell
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u64).range(1..=600))]
    seconds: u64,
    /// Interleaved rounds, of which the median is reported
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..))]
    rounds: u8,
    /// Parts of 8 MiB in the multipart upload, and in the single put that it is compared with
    #[arg(long, default_value_t = 128, value_parser = clap::value_parser!(u16).range(1..=10_000))]
    parts: u16,
    /// Run only these workloads
    #[arg(long, value_delimiter = ',', value_parser = WORKLOADS.map(|workload| workload.name))]
    only: Vec<String>,
    /// Load all targets at the same time, so that a noisy machine slows them alike. Only their CPU times compare then
    #[arg(long)]
    together: bool,
    /// Print every sample as JSON, in place of the table
    #[arg(long)]
    json: bool,
}

/// One round of one workload on one store.
#[derive(Serialize)]
struct Sample {
    target: String,
    workload: &'static str,
    /// What the figures count.
    unit: &'static str,
    per_second: f64,
    /// Until the store is idle again. 0: unknown.
    cpu_us: f64,
    written_kib: f64,
}

pub(crate) fn run(arguments: &S3Arguments) -> Result<(), Failure> {
    let parsed = arguments.target.iter().map(|text| Endpoint::parse(text, arguments));
    let endpoints = parsed.collect::<Result<Vec<_>, _>>()?;
    let mut workloads = WORKLOADS.to_vec();
    workloads.retain(|it| arguments.only.is_empty() || arguments.only.iter().any(|name| name == it.name));
    // One thread: the stores need the same cores.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let (mut samples, mut order) = (Vec::new(), Vec::from_iter(&endpoints));
    for round in 1..=arguments.rounds {
        for workload in &workloads {
            let able = Vec::from_iter(order.iter().copied().filter(|endpoint| workload.runs_on(endpoint)));
            for group in able.chunks(if arguments.together { endpoints.len() } else { 1 }) {
                let cell = format!(
                    "round {round}, {}, {}",
                    Vec::from_iter(group.iter().map(|it| &*it.name)).join(" and "),
                    workload.name
                );
                eprintln!("{cell}");
                let measured = runtime.block_on(measure(group, workload, arguments));
                samples.extend(measured.map_err(|error| format!("{cell}: {error}"))?);
            }
        }
        order.reverse();
    }
    match arguments.json {
        true => println!("{}", serde_json::to_string(&samples)?),
        false => println!("{}", table(&endpoints, &workloads, &samples)),
    }
    Ok(())
}

async fn measure(
    group: &[&Endpoint],
    workload: &Workload,
    arguments: &S3Arguments,
) -> Result<Vec<Sample>, Failure> {
    let prepared = group.iter().map(async |&endpoint| {
        Ok::<_, Failure>((
            endpoint,
            workload.prepare(endpoint).await?,
            cpu_when_idle(&endpoint.processes).await,
        ))
    });
    let samples = try_join_all(prepared).await?.into_iter().map(async |(endpoint, reads, cpu)| {
        let (written, began) = (usage::written_bytes(&endpoint.processes), Instant::now());
        let units = workload.run(endpoint, &reads, arguments).await?;
        let per_second = units / began.elapsed().as_secs_f64();
        let cpu_us = cpu_when_idle(&endpoint.processes).await.saturating_sub(cpu).as_secs_f64() * 1e6 / units;
        Ok(Sample {
            target: endpoint.name.clone(),
            workload: workload.name,
            unit: workload.unit(),
            per_second,
            cpu_us,
            written_kib: usage::written_bytes(&endpoint.processes).saturating_sub(written) as f64
                / 1024.0
                / units,
        })
    });
    try_join_all(samples).await
}

/// A quorum acknowledges a write before the last replica has it.
async fn cpu_when_idle(processes: &[u32]) -> Duration {
    let began = Instant::now();
    loop {
        let before = usage::cpu(processes);
        tokio::time::sleep(IDLE_FOR).await;
        let after = usage::cpu(processes);
        if after < before + IDLE_FOR / 4 || began.elapsed() > IDLE_WAIT_MAX {
            return after;
        }
    }
}

fn table(endpoints: &[Endpoint], workloads: &[Workload], samples: &[Sample]) -> comfy_table::Table {
    let mut table = comfy_table::Table::new();
    table.set_header([""].into_iter().chain(endpoints.iter().map(|endpoint| &*endpoint.name)));
    for workload in workloads {
        let cells = endpoints.iter().map(|endpoint| {
            let own = samples.iter().filter(|it| it.target == endpoint.name && it.workload == workload.name);
            let (rates, costs): (Vec<_>, Vec<_>) = own.map(|it| (it.per_second, it.cpu_us)).unzip();
            match (rates.is_empty(), endpoint.processes.is_empty()) {
                (true, _) => String::new(),
                (_, true) => format!("{:.0}", median(&rates)),
                _ => format!("{:.0} ({:.0} µs of CPU each)", median(&rates), median(&costs)),
            }
        });
        table.add_row([format!("{}, {}/s", workload.name, workload.unit())].into_iter().chain(cells));
    }
    table
}
