//! Measures the machine itself: the floor of a durable call, and what idle processes use.

use anyhow::{Context, Result};
use member::{IDS, LogFile};
use std::net::UdpSocket;
use std::path::Path;
use std::time::{Duration, Instant};
use std::{fs, io, thread};
use tempfile::TempDir;

/// Median µs of a UDP packet to another thread and back.
pub fn two_hops(size: usize, time: Duration) -> Result<f64> {
    let (near, far) = (UdpSocket::bind("127.0.0.1:0")?, UdpSocket::bind("127.0.0.1:0")?);
    near.connect(far.local_addr()?)?;
    far.connect(near.local_addr()?)?;
    near.set_read_timeout(Some(Duration::from_secs(5)))?;
    // An empty packet ends the echo.
    thread::spawn(move || {
        let mut packet = vec![0; size];
        while far.recv(&mut packet).is_ok_and(|length| length > 0) && far.send(&packet[..8]).is_ok() {}
    });
    let mut packet = vec![0; size];
    let median = median_micros(time, || near.send(&packet).and_then(|_| near.recv(&mut packet)).map(drop));
    near.send(&[])?;
    Ok(median?)
}

/// Median µs of a write and its sync, while two other threads do the same.
pub fn one_sync(data: &Path, size: usize, time: Duration) -> Result<f64> {
    let directory = TempDir::with_prefix_in("paxos-calls-", data)?;
    let create = |id: u16| LogFile::create(&directory.path().join(id.to_string()));
    let files: Vec<LogFile> = IDS.into_iter().map(create).collect::<io::Result<_>>()?;
    let start = |mut file: LogFile| {
        let bytes = vec![b'v'; size];
        thread::spawn(move || median_micros(time, || file.append(&bytes)))
    };
    let writers: Vec<_> = files.into_iter().map(start).collect();
    let medians = writers.into_iter().map(|writer| writer.join().expect("a writer does not panic"));
    Ok(medians.sum::<io::Result<f64>>()? / IDS.len() as f64)
}

fn median_micros(time: Duration, mut step: impl FnMut() -> io::Result<()>) -> io::Result<f64> {
    let (end, mut times) = (Instant::now() + time, Vec::new());
    while times.is_empty() || Instant::now() < end {
        let begun = Instant::now();
        step()?;
        times.push(begun.elapsed());
    }
    times.sort_unstable();
    Ok(times[times.len() / 2].as_secs_f64() * 1e6)
}

/// The processor time of all threads that a process has now.
pub fn processor_time(process: u32) -> Result<Duration> {
    let mut nanos: u64 = 0;
    for task in fs::read_dir(format!("/proc/{process}/task"))? {
        let text = fs::read_to_string(task?.path().join("schedstat"))?;
        nanos += text.split(' ').next().unwrap_or_default().parse::<u64>()?;
    }
    Ok(Duration::from_nanos(nanos))
}

pub fn resident_mib(process: u32) -> Result<f64> {
    let status = fs::read_to_string(format!("/proc/{process}/status"))?;
    let line =
        status.lines().find_map(|line| line.strip_prefix("VmRSS:")).context("the process has ended")?;
    Ok(line.trim_end_matches("kB").trim().parse::<f64>()? / 1024.0)
}
