//! Keeps pieces of bodies. Those that exceed its memory go to a temporary file, which has no name and is encrypted.

use std::io::{self, SeekFrom};

use bytes::Bytes;
use node_settings::data_key::DataKey;
use ring::rand::SystemRandom;
use tokio::fs::File;
use tokio::io::{AsyncReadExt as _, AsyncSeekExt as _, AsyncWriteExt as _};

const MEMORY_BYTES_MAX: usize = 8 << 20;

#[derive(Default)]
pub(crate) struct SpoolWriter {
    spool: Spool,
    memory_bytes: usize,
    file_bytes: u64,
}

#[derive(Default)]
pub(crate) struct Spool {
    /// The key exists only in this process.
    file: Option<(File, DataKey)>,
}

/// [`Spool::read`] exchanges it for the bytes that were pushed.
pub(crate) enum Piece {
    InMemory(Bytes),
    InFile { offset: u64, sealed_len: usize },
}

impl SpoolWriter {
    pub(crate) async fn push(&mut self, bytes: &[u8]) -> io::Result<Piece> {
        if self.memory_bytes + bytes.len() <= MEMORY_BYTES_MAX {
            self.memory_bytes += bytes.len();
            // The bytes may be a slice that would keep a larger buffer alive.
            return Ok(Piece::InMemory(Bytes::copy_from_slice(bytes)));
        }
        let (file, key) = match &mut self.spool.file {
            Some(opened) => opened,
            unopened => unopened.insert((File::from_std(tempfile::tempfile()?), random_key()?)),
        };
        let sealed = key.seal_repeatably(bytes.to_vec());
        file.write_all(&sealed).await?;
        let offset = self.file_bytes;
        self.file_bytes += sealed.len() as u64;
        Ok(Piece::InFile { offset, sealed_len: sealed.len() })
    }

    /// Errors unless the file has taken every piece.
    pub(crate) async fn finish(mut self) -> io::Result<Spool> {
        if let Some((file, _)) = &mut self.spool.file {
            file.flush().await?;
        }
        Ok(self.spool)
    }
}

impl Spool {
    pub(crate) async fn read(&mut self, piece: Piece) -> io::Result<Bytes> {
        match piece {
            Piece::InMemory(bytes) => Ok(bytes),
            Piece::InFile { offset, sealed_len } => {
                let (file, key) = self.file.as_mut().expect("the piece is from this spool");
                let mut sealed = vec![0; sealed_len];
                file.seek(SeekFrom::Start(offset)).await?;
                file.read_exact(&mut sealed).await?;
                key.unseal(&sealed).map(Bytes::from).ok_or_else(|| io::Error::other("it is corrupt"))
            }
        }
    }
}

fn random_key() -> io::Result<DataKey> {
    let random = ring::rand::generate(&SystemRandom::new());
    Ok(DataKey::new(random.map_err(|_| io::Error::other("the system gives no random bytes"))?.expose()))
}
