//! Messages on a stream, each preceded by its length as a 32-bit big-endian integer.

use std::io;

use futures::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

/// Reads a message of at most `limit` bytes.
///
/// # Errors
///
/// Returns an error if the stream fails or ends early. A message that is too long is rejected
/// before it is read.
pub(crate) async fn read(
    stream: &mut (impl AsyncRead + Unpin),
    limit: usize,
) -> io::Result<Vec<u8>> {
    let mut len = [0; 4];
    stream.read_exact(&mut len).await?;
    let len = u32::from_be_bytes(len) as usize;
    if len > limit {
        let reason = format!("the message has {len} bytes, but at most {limit} are allowed");
        return Err(io::Error::new(io::ErrorKind::InvalidData, reason));
    }
    let mut bytes = Vec::new();
    // The buffer grows as data arrives, so a peer cannot make this node allocate memory merely by
    // sending a large length.
    stream.take(len as u64).read_to_end(&mut bytes).await?;
    if bytes.len() < len {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(bytes)
}

/// Writes a message and flushes the stream.
pub(crate) async fn write(
    stream: &mut (impl AsyncWrite + Unpin),
    message: &[u8],
) -> io::Result<()> {
    let len = u32::try_from(message.len()).map_err(io::Error::other)?;
    stream.write_all(&len.to_be_bytes()).await?;
    stream.write_all(message).await?;
    stream.flush().await
}

#[cfg(test)]
mod tests {
    use futures::io::Cursor;

    use super::*;

    #[tokio::test]
    async fn oversized_message_is_refused() {
        let mut written = Cursor::new(Vec::new());
        write(&mut written, b"hello").await.unwrap();
        let bytes = written.into_inner();
        assert_eq!(read(&mut Cursor::new(&bytes), 5).await.unwrap(), b"hello");
        assert_eq!(
            read(&mut Cursor::new(&bytes), 4).await.unwrap_err().kind(),
            io::ErrorKind::InvalidData
        );
        let cut = read(&mut Cursor::new(&bytes[..8]), 5).await.unwrap_err();
        assert_eq!(cut.kind(), io::ErrorKind::UnexpectedEof);
    }
}
