//! A UDP socket that answers from the address at which it was asked.
//!
//! If a socket listens on all addresses (`0.0.0.0`, `::`), the kernel chooses the source address of an answer by its
//! route. On a host with several addresses that is often not the address that was asked, and the client drops the
//! answer. So such a socket gets the destination of each datagram from the kernel, and answers from there. That takes
//! some parsing, which is avoided for sockets on a single address.

use std::io::{self, IoSlice, IoSliceMut};
use std::net::{IpAddr, SocketAddr, SocketAddrV4, SocketAddrV6, UdpSocket};
use std::os::fd::{AsFd, AsRawFd as _};

use nix::libc::{in_addr, in_pktinfo, in6_pktinfo};
use nix::sys::socket::{
    ControlMessage, ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg, sendmsg, setsockopt, sockopt,
};

/// Room for the destination of a datagram in either family, with its header.
const CONTROL_BYTES: usize = 64;

/// The kernel's control data for a datagram, aligned for its headers.
#[repr(align(8))]
struct Control([u8; CONTROL_BYTES]);

/// A socket, and whether it listens on all addresses.
pub(crate) struct Datagrams {
    socket: UdpSocket,
    is_on_all: bool,
}

/// The client, and the address of this host that it asked.
#[derive(Clone, Copy)]
pub(crate) struct Peer {
    address: SocketAddr,
    asked_at: AskedAt,
}

#[derive(Clone, Copy)]
enum AskedAt {
    /// The only address of the socket.
    Own,
    V4(in_pktinfo),
    V6(in6_pktinfo),
}

impl Peer {
    /// The client's address.
    pub(crate) fn ip(&self) -> IpAddr {
        self.address.ip()
    }
}

/// Call this before the socket is bound to `address`. The kernel notes the destination of a datagram when it arrives.
pub(crate) fn note_destinations(socket: &impl AsFd, address: SocketAddr) -> io::Result<()> {
    match address {
        _ if !address.ip().is_unspecified() => {}
        SocketAddr::V4(_) => setsockopt(socket, sockopt::Ipv4PacketInfo, &true)?,
        SocketAddr::V6(_) => setsockopt(socket, sockopt::Ipv6RecvPacketInfo, &true)?,
    }
    Ok(())
}

impl Datagrams {
    /// Takes a socket that [`note_destinations`] has prepared.
    pub(crate) fn new(socket: UdpSocket) -> io::Result<Self> {
        let is_on_all = socket.local_addr()?.ip().is_unspecified();
        Ok(Self { socket, is_on_all })
    }

    /// Waits for a datagram, up to the socket's time-out.
    pub(crate) fn receive(&self, buffer: &mut [u8]) -> io::Result<(usize, Peer)> {
        if !self.is_on_all {
            let (length, address) = self.socket.recv_from(buffer)?;
            return Ok((length, Peer { address, asked_at: AskedAt::Own }));
        }
        let mut control = Control([0; CONTROL_BYTES]);
        let mut parts = [IoSliceMut::new(buffer)];
        let socket = self.socket.as_raw_fd();
        let message = recvmsg::<SockaddrStorage>(socket, &mut parts, Some(&mut control.0), MsgFlags::empty())?;
        let address = message.address.as_ref().and_then(socket_address).ok_or(io::ErrorKind::InvalidData)?;
        let asked_at = message.cmsgs()?.find_map(asked_at).unwrap_or(AskedAt::Own);
        Ok((message.bytes, Peer { address, asked_at }))
    }

    /// Sends an answer to a client.
    pub(crate) fn send(&self, bytes: &[u8], peer: &Peer) -> io::Result<usize> {
        match peer.asked_at {
            AskedAt::Own => self.socket.send_to(bytes, peer.address),
            _ => self.send_message(bytes, peer, MsgFlags::empty()),
        }
    }

    /// Sends an answer without waiting for buffer space, for a thread that also serves other clients.
    pub(crate) fn send_now(&self, bytes: &[u8], peer: &Peer) -> io::Result<usize> {
        self.send_message(bytes, peer, MsgFlags::MSG_DONTWAIT)
    }

    fn send_message(&self, bytes: &[u8], peer: &Peer, flags: MsgFlags) -> io::Result<usize> {
        let from = match &peer.asked_at {
            AskedAt::Own => None,
            AskedAt::V4(info) => Some(ControlMessage::Ipv4PacketInfo(info)),
            AskedAt::V6(info) => Some(ControlMessage::Ipv6PacketInfo(info)),
        };
        let parts = [IoSlice::new(bytes)];
        let to = SockaddrStorage::from(peer.address);
        Ok(sendmsg(self.socket.as_raw_fd(), &parts, from.as_slice(), flags, Some(&to))?)
    }
}

/// The source address for the answer to a question with this control data.
fn asked_at(control: ControlMessageOwned) -> Option<AskedAt> {
    match control {
        // The kernel still chooses the interface.
        ControlMessageOwned::Ipv4PacketInfo(info) => {
            Some(AskedAt::V4(in_pktinfo { ipi_ifindex: 0, ipi_addr: in_addr { s_addr: 0 }, ..info }))
        }
        // A link-local address means nothing without its interface.
        ControlMessageOwned::Ipv6PacketInfo(info) => Some(AskedAt::V6(info)),
        _ => None,
    }
}

fn socket_address(address: &SockaddrStorage) -> Option<SocketAddr> {
    let v4 = address.as_sockaddr_in().map(|address| SocketAddrV4::from(*address).into());
    v4.or_else(|| address.as_sockaddr_in6().map(|address| SocketAddrV6::from(*address).into()))
}
