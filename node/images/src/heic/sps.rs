//! Reads the two facts of an HEVC sequence parameter set that `heic-rs` does not report. The syntax is ITU-T H.265, 7.3.2.2.

use heic_rs::{MatrixCoefficients, Nclx, Range};

/// The code point of ITU-T H.273 for primaries, transfer and matrix alike.
const UNSPECIFIED: u64 = 2;
const PROFILE_BITS: u64 = 88;
const LEVEL_BITS: u64 = 8;

pub(super) struct Sps {
    /// What the decoder allocates, however little of it the conformance window shows.
    pub(super) coded_pixels: u64,
    /// Most phones state their range and matrix only here.
    pub(super) nclx: Nclx,
}

impl Sps {
    /// `None` if the NAL unit ends too early.
    pub(super) fn read(unit: &[u8]) -> Option<Self> {
        let bits = &mut Bits::unescaped(unit.get(2..)?);
        let sub_layers = (bits.take(8)? >> 1) & 7;
        bits.skip(PROFILE_BITS + LEVEL_BITS)?;
        if sub_layers > 0 {
            let sizes =
                (0..sub_layers).map(|_| Some(bits.take(1)? * PROFILE_BITS + bits.take(1)? * LEVEL_BITS));
            let size = sizes.sum::<Option<u64>>()?;
            bits.skip(2 * (8 - sub_layers) + size)?;
        }
        bits.skip_numbers(1)?; // The id.
        if bits.number()? == 3 {
            bits.skip(1)?; // Whether the planes of 4:4:4 are separate.
        }
        // The decoder's tables are by block.
        let coded_pixels =
            bits.number()?.next_multiple_of(8).checked_mul(bits.number()?.next_multiple_of(8))?;
        skip_coding_tools(bits, sub_layers)?;
        Some(Self { coded_pixels, nclx: video_signal(bits)? })
    }
}

fn skip_coding_tools(bits: &mut Bits, sub_layers: u64) -> Option<()> {
    if bits.flag()? {
        bits.skip_numbers(4)?; // The conformance window.
    }
    bits.skip_numbers(2)?; // Bit depths.
    let order_count_bits = bits.number()? + 4;
    let orderings = if bits.flag()? { sub_layers + 1 } else { 1 };
    bits.skip_numbers(3 * orderings + 6)?; // Buffer and block sizes.
    if bits.flag()? && bits.flag()? {
        // Scaling lists, by block size. Each is spelled out, or names another.
        for (lists, coefficients) in [(6, 16), (6, 64), (6, 65), (2, 65)] {
            for _ in 0..lists {
                let numbers = if bits.flag()? { coefficients } else { 1 };
                bits.skip_numbers(numbers)?;
            }
        }
    }
    bits.skip(2)?; // AMP and SAO.
    if bits.flag()? {
        // PCM.
        bits.skip(8)?;
        bits.skip_numbers(2)?;
        bits.skip(1)?;
    }
    skip_short_term_references(bits)?;
    if bits.flag()? {
        let long_term_references = bits.number()?;
        bits.skip(long_term_references.checked_mul(order_count_bits + 1)?)?;
    }
    bits.skip(2) // Temporal prediction and intra smoothing.
}

fn skip_short_term_references(bits: &mut Bits) -> Option<()> {
    let mut pictures = 0;
    for set in 0..bits.number()? {
        if set > 0 && bits.flag()? {
            // Predicted from the set before it.
            bits.skip(1)?;
            bits.skip_numbers(1)?;
            pictures =
                (0..=pictures).map(|_| Some(u64::from(bits.flag()? || bits.flag()?))).sum::<Option<_>>()?;
        } else {
            pictures = bits.number()? + bits.number()?;
            (0..pictures).try_for_each(|_| bits.number().and_then(|_| bits.skip(1)))?;
        }
    }
    Some(())
}

/// From the video usability information, if there is any.
fn video_signal(bits: &mut Bits) -> Option<Nclx> {
    let (mut range, mut codes) = (Range::Limited, [UNSPECIFIED; 3]);
    if bits.flag()? {
        if bits.flag()? && bits.take(8)? == 255 {
            bits.skip(32)?; // An aspect ratio.
        }
        if bits.flag()? {
            bits.skip(1)?; // Overscan.
        }
        if bits.flag()? {
            bits.skip(3)?; // The video format.
            if bits.flag()? {
                range = Range::Full;
            }
            if bits.flag()? {
                codes = [bits.take(8)?, bits.take(8)?, bits.take(8)?];
            }
        }
    }
    let [primaries, transfer, matrix_code] = codes.map(|code| code as u16);
    Some(Nclx { primaries, transfer, matrix: MatrixCoefficients::from_code(matrix_code), matrix_code, range })
}

struct Bits {
    bytes: Vec<u8>,
    at: usize,
}

impl Bits {
    fn unescaped(payload: &[u8]) -> Self {
        let kept = (0..payload.len()).filter(|&at| !payload[..=at].ends_with(&[0, 0, 3]));
        Self { bytes: kept.map(|at| payload[at]).collect(), at: 0 }
    }

    fn flag(&mut self) -> Option<bool> {
        let bit = self.bytes.get(self.at / 8)? & (0x80 >> (self.at % 8));
        self.at += 1;
        Some(bit != 0)
    }

    fn take(&mut self, count: u64) -> Option<u64> {
        (0..count).try_fold(0, |value, _| Some((value << 1) | u64::from(self.flag()?)))
    }

    /// An Exp-Golomb code, below 2³².
    fn number(&mut self) -> Option<u64> {
        let zeros = (0..32).find(|_| self.flag() == Some(true))?;
        Some((1 << zeros) - 1 + self.take(zeros)?)
    }

    fn skip(&mut self, count: u64) -> Option<()> {
        self.take(count).map(drop)
    }

    fn skip_numbers(&mut self, count: u64) -> Option<()> {
        (0..count).try_for_each(|_| self.number().map(drop))
    }
}
