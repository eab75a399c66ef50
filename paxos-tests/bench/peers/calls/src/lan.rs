//! Gives each member a host: a network namespace behind a link with an MTU of 1,500.

use anyhow::{Context, Result, ensure};
use member::host_of;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

/// Bytes of the header with which a TUN device describes offloads.
const OFFLOAD_HEADER: usize = 10;

#[derive(clap::Args, Clone, Debug)]
pub struct Link {
    /// Limit what each host of the parts `production` and `stalls` sends, such as 1gbit
    #[arg(long, value_name = "RATE")]
    link: Option<String>,
    /// Give these hosts a round trip; delaying their packets takes processor time
    #[arg(long, value_name = "MICROSECONDS")]
    round_trip: Option<u64>,
}

/// The namespaces end with the run, whose mounts and network `calls.sh` makes private.
pub struct Lan {
    name: String,
}

impl Lan {
    pub fn new(name: String, hosts: u16, link: &Link) -> Result<Lan> {
        let mut devices = Vec::new();
        run(&format!("ip link add {name} up type bridge"))?;
        for id in 1..=hosts {
            let host = format!("{name}-{id}");
            run(&format!("ip netns add {host}"))?;
            if link.round_trip.is_some() {
                devices.push(open_tun(&host).context("cannot make a TUN device")?);
                run(&format!("ip link set {host} netns {host} name eth0"))?;
            } else {
                run(&format!("ip link add {host} up master {name} type veth peer name eth0 netns {host}"))?;
            }
            run(&format!("ip -n {host} address add {}/24 dev eth0", host_of(id)))?;
            run(&format!("ip -n {host} link set lo up"))?;
            run(&format!("ip -n {host} link set eth0 up"))?;
            if let Some(rate) = &link.link {
                run(&format!("tc -n {host} qdisc add dev eth0 root tbf rate {rate} burst 72kb limit 4mb"))?;
            }
        }
        if let Some(round_trip) = link.round_trip {
            thread::spawn(move || route(&devices, Duration::from_micros(round_trip) / 2));
        }
        Ok(Lan { name })
    }

    /// Runs the program on this member's host.
    pub fn command(&self, id: u16, program: &Path) -> Command {
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &format!("{}-{id}", self.name)]).arg(program);
        command
    }
}

fn run(line: &str) -> Result<()> {
    let (program, arguments) = line.split_once(' ').expect("each command has arguments");
    ensure!(Command::new(program).args(arguments.split(' ')).status()?.success(), "`{line}` has failed");
    Ok(())
}

/// Runs of TCP and UDP packets stay whole in this device, as between cards with offloads.
fn open_tun(name: &str) -> io::Result<File> {
    let device =
        File::options().read(true).write(true).custom_flags(libc::O_NONBLOCK).open("/dev/net/tun")?;
    let mut request = [0; size_of::<libc::ifreq>()];
    let flags = (libc::IFF_TUN | libc::IFF_NO_PI | libc::IFF_VNET_HDR) as u16;
    request[..name.len()].copy_from_slice(name.as_bytes());
    request[libc::IFNAMSIZ..][..2].copy_from_slice(&flags.to_ne_bytes());
    let offloads = libc::TUN_F_CSUM | libc::TUN_F_TSO4 | libc::TUN_F_USO4 | libc::TUN_F_USO6;
    // SAFETY: the first call takes a request of this size, and the second a number.
    let is_set = unsafe {
        libc::ioctl(device.as_raw_fd(), libc::TUNSETIFF, request.as_mut_ptr()) == 0
            && libc::ioctl(device.as_raw_fd(), libc::TUNSETOFFLOAD, libc::c_ulong::from(offloads)) == 0
    };
    if is_set { Ok(device) } else { Err(io::Error::last_os_error()) }
}

/// Passes each packet to its host after the delay. Not every kernel has netem.
fn route(devices: &[File], delay: Duration) -> Result<()> {
    rustix::thread::set_current_timer_slack(Some(std::num::NonZero::<u64>::MIN))?;
    let mut polled: Vec<PollFd<'_>> =
        devices.iter().map(|device| PollFd::new(device, PollFlags::IN)).collect();
    let (mut queue, mut spare) = (VecDeque::<(Instant, Vec<u8>, usize)>::new(), Vec::new());
    loop {
        let left = queue.front().map(|(due, ..)| due.saturating_duration_since(Instant::now()));
        poll(&mut polled, left.map(Timespec::try_from).transpose()?.as_ref())?;
        for (mut device, _) in devices.iter().zip(&polled).filter(|(_, one)| !one.revents().is_empty()) {
            loop {
                let mut bytes = spare.pop().unwrap_or_else(|| vec![0; OFFLOAD_HEADER + (64 << 10)]);
                let Ok(length) = device.read(&mut bytes) else { break spare.push(bytes) };
                queue.push_back((Instant::now() + delay, bytes, length));
            }
        }
        let now = Instant::now();
        for (_, bytes, length) in queue.drain(..queue.partition_point(|(due, ..)| *due <= now)) {
            let (is_ipv4, host) = (bytes[OFFLOAD_HEADER] >> 4 == 4, usize::from(bytes[OFFLOAD_HEADER + 19]));
            if let Some(mut device) = devices.get(host.wrapping_sub(1)).filter(|_| is_ipv4) {
                let _ = device.write(&bytes[..length]); // a network may lose it
            }
            spare.push(bytes);
        }
    }
}
