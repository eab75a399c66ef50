//! TCP connections that carry a stream of requests one way, and their responses the other way.
//! Whatever is ready at the same time leaves in one write.

use crate::{Raft, Types};
use anyhow::{Context, Result};
use bytes::{Buf, BufMut, BytesMut};
use futures_util::future::{BoxFuture, ready};
use futures_util::stream::{self, BoxStream};
use futures_util::{FutureExt, Stream, StreamExt, TryStreamExt};
use member::{Machine, Setup};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::RPCOption;
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, StreamAppendResult, VoteRequest, VoteResponse,
};
use openraft::type_config::alias::{SnapshotOf, VoteOf};
use openraft::{EmptyNode, RaftNetworkFactory, RaftNetworkV2, Snapshot};
use postcard::ser_flavors::Flavor;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::convert::Infallible;
use std::io;
use std::marker::PhantomData;
use std::net::SocketAddr;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::codec::{Decoder, Encoder, FramedRead, FramedWrite};

const BUFFER: usize = 256 << 10;

/// The first byte of a connection.
#[derive(Clone, Copy)]
pub enum Purpose {
    AppendStream,
    Append,
    Vote,
    Snapshot,
    Write,
}

pub struct Network(pub Setup);

pub struct Peer(SocketAddr);

impl RaftNetworkFactory<Types> for Network {
    type Network = Peer;

    async fn new_client(&mut self, target: u16, _: &EmptyNode) -> Peer {
        Peer(self.0.address_of(target))
    }
}

impl RaftNetworkV2<Types> for Peer {
    type SnapshotData = Machine;

    /// Replication keeps one such stream open. Only the rare heartbeats pay for a connection.
    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        _: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Result<AppendResult<Types>, RPCError<Types>>>, RPCError<Types>>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + Send + Unpin + 'static,
    {
        Box::pin(async move {
            let responses = exchange(self.0, Purpose::AppendStream, input).await.map_err(unreachable)?;
            Ok(responses.map_ok(from_wire).map_err(unreachable).boxed())
        })
    }

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        ask(self.0, Purpose::Append, request).await.map(from_wire).map_err(unreachable)
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        ask(self.0, Purpose::Vote, request).await.map_err(unreachable)
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<Types>,
        snapshot: SnapshotOf<Types, Machine>,
        _: impl Future<Output = ReplicationClosed> + Send + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let request = (vote, snapshot.meta, snapshot.snapshot);
        Ok(ask(self.0, Purpose::Snapshot, request).await.map_err(unreachable)?)
    }
}

/// The form with serde lacks the hint of a conflict, which only shortens a follower's repair.
fn to_wire(result: AppendResult<Types>) -> StreamAppendResult<Types> {
    result.map_err(Into::into)
}

fn from_wire(result: StreamAppendResult<Types>) -> AppendResult<Types> {
    result.map_err(Into::into)
}

fn unreachable(error: io::Error) -> RPCError<Types> {
    RPCError::Unreachable(Unreachable::new(&error))
}

async fn ask<Q, A>(address: SocketAddr, purpose: Purpose, request: Q) -> io::Result<A>
where
    Q: Serialize + Send + 'static,
    A: DeserializeOwned + Send + 'static,
{
    let mut responses = exchange(address, purpose, stream::iter([request])).await?;
    responses.next().await.unwrap_or_else(|| Err(io::ErrorKind::UnexpectedEof.into()))
}

/// Sends the requests while the caller polls for responses.
pub async fn exchange<Q, A>(
    address: SocketAddr,
    purpose: Purpose,
    requests: impl Stream<Item = Q> + Send + 'static,
) -> io::Result<BoxStream<'static, io::Result<A>>>
where
    Q: Serialize + Send + 'static,
    A: DeserializeOwned + Send + 'static,
{
    let mut socket = TcpStream::connect(address).await?;
    socket.set_nodelay(true)?;
    socket.write_u8(purpose as u8).await?;
    let (input, output) = socket.into_split();
    let sending = requests.map(Ok).forward(writer(output)).into_stream();
    Ok(stream::select(sending.filter_map(|sent| ready(sent.err().map(Err))), reader(input)).boxed())
}

pub async fn accept(listener: TcpListener, raft: Raft) -> io::Result<()> {
    loop {
        // After an error the connection closes, and its other end reports that.
        tokio::spawn(answer(listener.accept().await?.0, raft.clone()));
    }
}

async fn answer(mut socket: TcpStream, raft: Raft) -> Result<()> {
    const PURPOSES: [Purpose; 5] =
        [Purpose::AppendStream, Purpose::Append, Purpose::Vote, Purpose::Snapshot, Purpose::Write];
    socket.set_nodelay(true)?;
    let purpose = PURPOSES[usize::from(socket.read_u8().await?)];
    let (input, output) = socket.into_split();
    match purpose {
        Purpose::AppendStream => {
            respond(output, raft.stream_append(requests(input)).map_ok(to_wire).err_into()).await
        }
        Purpose::Write => respond(output, crate::write(raft, requests(input))).await,
        Purpose::Append => {
            let response = to_wire(raft.append_entries(only_request(input).await?).await?);
            respond(output, stream::iter([Ok(response)])).await
        }
        Purpose::Vote => {
            let response = raft.vote(only_request(input).await?).await?;
            respond(output, stream::iter([Ok(response)])).await
        }
        Purpose::Snapshot => {
            let (vote, meta, snapshot) = only_request(input).await?;
            let response = raft.install_full_snapshot(vote, Snapshot { meta, snapshot }).await?;
            respond(output, stream::iter([Ok(response)])).await
        }
    }
}

async fn only_request<Q: DeserializeOwned>(input: OwnedReadHalf) -> Result<Q> {
    Ok(reader(input).next().await.context("no request came")??)
}

fn requests<Q: DeserializeOwned + Send + 'static>(input: OwnedReadHalf) -> BoxStream<'static, Q> {
    reader(input).filter_map(|request| ready(request.ok())).boxed()
}

async fn respond<A: Serialize>(
    output: OwnedWriteHalf,
    responses: impl Stream<Item = Result<A>>,
) -> Result<()> {
    Ok(responses.map_err(io::Error::other).forward(writer(output)).await?)
}

fn reader<T: DeserializeOwned>(input: OwnedReadHalf) -> FramedRead<OwnedReadHalf, Codec<T>> {
    FramedRead::with_capacity(input, Codec(PhantomData), BUFFER)
}

fn writer<T: Serialize>(output: OwnedWriteHalf) -> FramedWrite<OwnedWriteHalf, Codec<T>> {
    let mut writer = FramedWrite::new(output, Codec(PhantomData));
    writer.set_backpressure_boundary(BUFFER);
    writer
}

/// A length, then postcard.
struct Codec<T>(PhantomData<fn() -> T>);

impl<T: Serialize> Encoder<T> for Codec<T> {
    type Error = io::Error;

    fn encode(&mut self, message: T, output: &mut BytesMut) -> io::Result<()> {
        let start = output.len();
        output.put_u32(0);
        postcard::serialize_with_flavor(&message, Appender(output)).map_err(io::Error::other)?;
        let length = u32::try_from(output.len() - start - 4).map_err(io::Error::other)?;
        output[start..start + 4].copy_from_slice(&length.to_le_bytes());
        Ok(())
    }
}

/// Copies whole slices, where `postcard::to_extend` would fill a `BytesMut` byte by byte.
struct Appender<'a>(&'a mut BytesMut);

impl Flavor for Appender<'_> {
    type Output = ();
    type PushError = Infallible;
    type FinalizeError = Infallible;

    fn try_push(&mut self, byte: u8) -> Result<(), Infallible> {
        self.try_extend(&[byte])
    }

    fn try_extend(&mut self, bytes: &[u8]) -> Result<(), Infallible> {
        self.0.extend_from_slice(bytes);
        Ok(())
    }

    fn finalize(self) -> Result<(), Infallible> {
        Ok(())
    }
}

impl<T: DeserializeOwned> Decoder for Codec<T> {
    type Item = T;
    type Error = io::Error;

    fn decode(&mut self, input: &mut BytesMut) -> io::Result<Option<T>> {
        let Some((length, rest)) = input.split_first_chunk() else { return Ok(None) };
        let length = u32::from_le_bytes(*length) as usize;
        let Some(bytes) = rest.get(..length) else { return Ok(None) };
        let message = postcard::from_bytes(bytes).map_err(io::Error::other)?;
        input.advance(4 + length);
        Ok(Some(message))
    }
}
