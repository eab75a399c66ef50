//! `paxos doctor` needs Linux.

use super::needs_linux;
use crate::net::interface::Interface;
use socket2::Socket;
use std::io;
use std::net::{SocketAddr, UdpSocket};

pub fn never_fragment(_socket: &Socket, _at: SocketAddr) -> io::Result<()> {
    needs_linux()
}

pub fn igmp(_via: &Interface) -> io::Result<UdpSocket> {
    needs_linux()
}

pub fn observers(_via: &Interface) -> io::Result<UdpSocket> {
    needs_linux()
}
