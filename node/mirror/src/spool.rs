//! A queue of pieces of bodies. What exceeds its memory goes to a temporary file, which has no name and is encrypted.

use std::collections::VecDeque;
use std::io;

use bytes::Bytes;
use node_settings::data_key::DataKey;
use ring::rand::SystemRandom;
use tokio::fs::File;
use tokio::io::{AsyncReadExt as _, AsyncSeekExt as _, AsyncWriteExt as _};

const MEMORY_BYTES_MAX: usize = 8 << 20;

#[derive(Default)]
pub(crate) struct SpoolWriter(Spool);

#[derive(Default)]
pub(crate) struct Spool {
    pieces: VecDeque<Piece>,
    memory_bytes: usize,
    /// Its key exists only in this process.
    file: Option<(File, DataKey)>,
}

enum Piece {
    InMemory(Bytes),
    InFile { sealed_len: usize },
}

impl SpoolWriter {
    pub(crate) async fn push(&mut self, piece: &[u8]) -> io::Result<()> {
        let Self(spool) = self;
        if spool.memory_bytes + piece.len() <= MEMORY_BYTES_MAX {
            spool.memory_bytes += piece.len();
            // The piece may be a slice that would keep a larger buffer alive.
            spool.pieces.push_back(Piece::InMemory(Bytes::copy_from_slice(piece)));
            return Ok(());
        }
        let (file, key) = match &mut spool.file {
            Some(opened) => opened,
            unopened => unopened.insert((File::from_std(tempfile::tempfile()?), random_key()?)),
        };
        let sealed = key.seal_repeatably(piece.to_vec());
        file.write_all(&sealed).await?;
        spool.pieces.push_back(Piece::InFile { sealed_len: sealed.len() });
        Ok(())
    }

    /// Errors unless the file has taken every piece.
    pub(crate) async fn finish(self) -> io::Result<Spool> {
        let Self(mut spool) = self;
        if let Some((file, _)) = &mut spool.file {
            file.flush().await?;
            file.rewind().await?;
        }
        Ok(spool)
    }
}

impl Spool {
    /// The oldest piece.
    pub(crate) async fn pop(&mut self) -> io::Result<Bytes> {
        match (self.pieces.pop_front(), &mut self.file) {
            (Some(Piece::InMemory(piece)), _) => Ok(piece),
            (Some(Piece::InFile { sealed_len }), Some((file, key))) => {
                let mut sealed = vec![0; sealed_len];
                file.read_exact(&mut sealed).await?;
                key.unseal(&sealed).map(Bytes::from).ok_or_else(|| io::Error::other("it is corrupt"))
            }
            _ => Err(io::ErrorKind::UnexpectedEof.into()),
        }
    }
}

fn random_key() -> io::Result<DataKey> {
    let random = ring::rand::generate(&SystemRandom::new());
    Ok(DataKey::new(random.map_err(|_| io::Error::other("the system gives no random bytes"))?.expose()))
}
