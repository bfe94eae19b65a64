//! Small texts in the data folder, each replaced as a whole. The first line is a checksum: a flipped bit must not make
//! another text.

use std::io;

use crate::Disk;

/// Hex digits of the BLAKE3 in the first line.
const SUM_DIGITS: usize = 16;

fn sum(text: &str) -> String {
    blake3::hash(text.as_bytes()).to_hex()[..SUM_DIGITS].to_owned()
}

/// Replaces a file, atomically and durably.
pub fn write(disk: &dyn Disk, name: &str, text: &str) -> io::Result<()> {
    let new = format!("{name}.new");
    {
        let file = disk.open(&new, true)?;
        file.set_len(0)?;
        file.write_at(0, format!("{}\n{text}", sum(text)).as_bytes())?;
        file.sync_data()?;
    }
    disk.rename(&new, name)?;
    disk.sync_dir("")
}

/// `None`: there is no such file. [`io::ErrorKind::InvalidData`] where it is not what was written, or longer than
/// `bytes_max`.
pub fn read(disk: &dyn Disk, name: &str, bytes_max: u64) -> io::Result<Option<String>> {
    let invalid = |what: String| io::Error::new(io::ErrorKind::InvalidData, what);
    let file = match disk.open(name, false) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    };
    let size = file.len()?;
    if size > bytes_max {
        return Err(invalid(format!("it has {size} bytes")));
    }
    let mut bytes = vec![0; usize::try_from(size).map_err(io::Error::other)?];
    file.read_at(0, &mut bytes)?;
    let text = String::from_utf8(bytes).map_err(|error| invalid(error.to_string()))?;
    match text.split_once('\n') {
        Some((said, text)) if said == sum(text) => Ok(Some(text.to_owned())),
        _ => Err(invalid("its checksum is wrong".to_owned())),
    }
}
