//! Closed loops against running S3 endpoints of any make, over HTTP/1.1 with presigned requests.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

use clap::Args;
use rusty_s3::actions::CreateMultipartUpload;
use rusty_s3::{Bucket, Credentials, S3Action as _, UrlStyle};
use ureq::Agent;

use crate::Failure;

const MIB: usize = 1 << 20;
/// The default of the AWS tools.
const PART_BYTES: usize = 8 * MIB;
const SIGNED_FOR: Duration = Duration::from_secs(3600);
/// Requests in flight for small and for large bodies.
const SMALL_WORKERS: usize = 64;
const LARGE_WORKERS: usize = 8;
const ROWS: [&str; 5] =
    ["1 KiB puts/s", "1 KiB gets/s", "4 MiB puts, MiB/s", "4 MiB gets, MiB/s", "multipart, MiB/s"];

/// What `cargo xtask bench --s3` takes.
#[derive(Args)]
pub(crate) struct S3Arguments {
    /// A store to measure; repeat it to compare several. Requests go round its http URLs
    #[arg(long, required = true, value_name = "NAME,KEY_ID,SECRET,URL[,URL...]")]
    target: Vec<String>,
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
    /// Parts of 8 MiB in the multipart upload
    #[arg(long, default_value_t = 128, value_parser = clap::value_parser!(u16).range(1..=10_000))]
    parts: u16,
}

struct Target {
    name: String,
    credentials: Credentials,
    buckets: Vec<Bucket>,
}

pub(crate) fn run(arguments: &S3Arguments) -> Result<(), Failure> {
    let targets =
        arguments.target.iter().map(|text| Target::parse(text, arguments)).collect::<Result<Vec<_>, _>>()?;
    let (time, mut results) = (Duration::from_secs(arguments.seconds), vec![Vec::new(); targets.len()]);
    for round in 1..=arguments.rounds {
        for (target, rounds) in targets.iter().zip(&mut results) {
            let [small_puts, small_gets] = target.puts_and_gets(1024, SMALL_WORKERS, time)?;
            let [puts, gets] = target.puts_and_gets(4 * MIB, LARGE_WORKERS, time)?.map(|rate| rate * 4.0);
            let rates = [small_puts, small_gets, puts, gets, target.multipart(arguments.parts.into())?];
            eprintln!("round {round}, {}: {rates:.0?}", target.name);
            rounds.push(rates);
        }
    }
    let mut table = comfy_table::Table::new();
    table.set_header([""].into_iter().chain(targets.iter().map(|target| &*target.name)));
    for (row, name) in ROWS.into_iter().enumerate() {
        let medians = results.iter_mut().map(|rounds| {
            rounds.sort_by(|a, b| a[row].total_cmp(&b[row]));
            format!("{:.0}", rounds[rounds.len() / 2][row])
        });
        table.add_row([name.to_owned()].into_iter().chain(medians));
    }
    println!("{table}");
    Ok(())
}

impl Target {
    fn parse(text: &str, arguments: &S3Arguments) -> Result<Self, Failure> {
        let [name, id, secret, urls] = text.splitn(4, ',').collect::<Vec<_>>()[..] else {
            return Err("--target is NAME,KEY_ID,SECRET,URL[,URL...]".into());
        };
        let bucket = |url: &str| {
            Ok(Bucket::new(url.parse()?, UrlStyle::Path, arguments.bucket.clone(), arguments.region.clone())?)
        };
        Ok(Self {
            name: name.to_owned(),
            credentials: Credentials::new(id, secret),
            buckets: urls.split(',').map(bucket).collect::<Result<_, Failure>>()?,
        })
    }

    /// Operations per second.
    fn puts_and_gets(&self, size: usize, workers: usize, time: Duration) -> Result<[f64; 2], Failure> {
        let (key, credentials) =
            (|number| format!("holdfast-bench/{size}/{number}"), Some(&self.credentials));
        let began = Instant::now();
        let puts = self
            .each(
                workers,
                |_| began.elapsed() < time,
                |agent, bucket, number| {
                    Ok(agent
                        .put(bucket.put_object(credentials, &key(number)).sign(SIGNED_FOR).as_str())
                        .send(noise(size, number))?
                        .body_mut()
                        .read_to_vec()?)
                },
            )?
            .len();
        let (put_rate, began) = (puts as f64 / began.elapsed().as_secs_f64(), Instant::now());
        // The last numbers may have been drawn and not written.
        let keys = puts.saturating_sub(workers).max(1);
        let gets = self
            .each(
                workers,
                |_| began.elapsed() < time,
                |agent, bucket, number| {
                    let mut response = agent
                        .get(bucket.get_object(credentials, &key(number % keys)).sign(SIGNED_FOR).as_str())
                        .call()?;
                    let read = std::io::copy(&mut response.body_mut().as_reader(), &mut std::io::sink())?;
                    if read == size as u64 {
                        Ok(())
                    } else {
                        Err(format!("a get returned {read} of {size} bytes").into())
                    }
                },
            )?
            .len();
        Ok([put_rate, gets as f64 / began.elapsed().as_secs_f64()])
    }

    /// MiB per second, including the completion.
    fn multipart(&self, parts: usize) -> Result<f64, Failure> {
        let (began, key, credentials, first) =
            (Instant::now(), "holdfast-bench/multipart", Some(&self.credentials), &self.buckets[0]);
        let post = |url: &str, body: String| agent().post(url).send(body)?.body_mut().read_to_string();
        let created = CreateMultipartUpload::parse_response(&post(
            first.create_multipart_upload(credentials, key).sign(SIGNED_FOR).as_str(),
            String::new(),
        )?)?;
        let mut etags = self.each(
            LARGE_WORKERS,
            |number| number < parts,
            |agent, bucket, number| {
                let url = bucket
                    .upload_part(credentials, key, number as u16 + 1, created.upload_id())
                    .sign(SIGNED_FOR);
                let response = agent.put(url.as_str()).send(noise(PART_BYTES, number))?;
                Ok((number, response.headers().get("etag").ok_or("a part got no ETag")?.to_str()?.to_owned()))
            },
        )?;
        etags.sort();
        let complete = first.complete_multipart_upload(
            credentials,
            key,
            created.upload_id(),
            etags.iter().map(|(_, etag)| &**etag),
        );
        let completed = post(complete.sign(SIGNED_FOR).as_str(), complete.body())?;
        if completed.contains("<Error>") {
            return Err(completed.into());
        }
        Ok((parts * PART_BYTES / MIB) as f64 / began.elapsed().as_secs_f64())
    }

    /// Calls `request` with the numbers from 0 while `goes_on`. Each worker has a connection of its own.
    fn each<T: Send>(
        &self,
        workers: usize,
        goes_on: impl Fn(usize) -> bool + Sync,
        request: impl Fn(&Agent, &Bucket, usize) -> Result<T, Failure> + Sync,
    ) -> Result<Vec<T>, Failure> {
        let next = AtomicUsize::new(0);
        let work = &|bucket| {
            let (agent, numbers) = (agent(), std::iter::repeat_with(|| next.fetch_add(1, Relaxed)));
            numbers
                .take_while(|number| goes_on(*number))
                .map(|number| request(&agent, bucket, number))
                .collect::<Result<Vec<_>, _>>()
        };
        std::thread::scope(|scope| {
            let threads: Vec<_> = self
                .buckets
                .iter()
                .cycle()
                .take(workers)
                .map(|bucket| scope.spawn(move || work(bucket)))
                .collect();
            let results = threads.into_iter().map(|thread| thread.join().expect("a worker does not panic"));
            Ok(results
                .collect::<Result<Vec<_>, _>>()
                .map_err(|error| format!("{}: {error}", self.name))?
                .into_iter()
                .flatten()
                .collect())
        })
    }
}

/// Without an overall timeout, for which ureq would start a thread for each name lookup.
fn agent() -> Agent {
    Agent::config_builder().proxy(None).timeout_recv_response(Some(Duration::from_secs(600))).build().into()
}

/// Bytes that no store can compress or deduplicate.
fn noise(size: usize, number: usize) -> Vec<u8> {
    let mut bytes = vec![0; size];
    blake3::Hasher::new()
        .update(format!("{number} {:?}", Instant::now()).as_bytes())
        .finalize_xof()
        .fill(&mut bytes);
    bytes
}
