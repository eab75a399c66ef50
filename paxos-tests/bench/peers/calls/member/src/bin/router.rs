//! `router MICROSECONDS DEVICE...`: makes a TUN device for each host, prints a line, and then delays all their packets.
//! The router of `lib/router.py` would be the bottleneck at the rates of replicated calls.

use anyhow::{Context, Result};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::OpenOptionsExt;
use std::time::{Duration, Instant};

/// Bytes of the header with which a TUN device describes offloads.
const OFFLOAD_HEADER: usize = 10;

fn main() -> Result<()> {
    let mut arguments = std::env::args().skip(1);
    let delay = Duration::from_micros(arguments.next().context("the delay is missing")?.parse()?);
    let devices: io::Result<Vec<File>> = arguments.map(|name| open_tun(&name)).collect();
    let devices = devices.context("cannot make a TUN device")?;
    println!("ready");
    route(&devices, delay)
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
