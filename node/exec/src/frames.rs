//! The parent's end of the connection to a worker process. Memory usage is bounded, no matter what
//! the worker sends.

use std::io;

use tokio::io::{AsyncRead, AsyncReadExt};

use super::job::{FRAME_BYTES_MAX, Frame};

/// An error in the output of a worker process.
#[derive(Debug, thiserror::Error)]
pub enum FrameError {
    /// The process exited without responding.
    #[error("the process ended without an answer")]
    Closed,
    /// Reading from the process failed.
    #[error("cannot read from the process")]
    Io(#[from] io::Error),
    /// A frame has an unknown kind.
    #[error("unknown frame kind {0}")]
    Kind(u8),
    /// A frame is longer than allowed.
    #[error("a frame of {0} bytes is too long")]
    TooLong(u32),
    /// The content of a frame is invalid.
    #[error("invalid answer")]
    Answer(#[from] serde_json::Error),
}

/// Reads the next frame. Returns `None` at the end of the output.
pub(crate) async fn next(
    from: &mut (impl AsyncRead + Unpin),
) -> Result<Option<(Frame, Vec<u8>)>, FrameError> {
    let mut head = [0; 5];
    match from.read_exact(&mut head).await {
        Ok(_) => {}
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
        Err(error) => return Err(error.into()),
    }
    let kind = match head[0] {
        b'L' => Frame::Log,
        b'S' => Frame::Step,
        b'P' => Frame::Place,
        b'T' => Frame::Alarm,
        b'A' => Frame::Answer,
        other => return Err(FrameError::Kind(other)),
    };
    let len = u32::from_le_bytes([head[1], head[2], head[3], head[4]]);
    if len as usize > FRAME_BYTES_MAX {
        return Err(FrameError::TooLong(len));
    }
    let mut bytes = vec![0; len as usize];
    match from.read_exact(&mut bytes).await {
        Ok(_) => Ok(Some((kind, bytes))),
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Err(FrameError::Closed),
        Err(error) => Err(error.into()),
    }
}
