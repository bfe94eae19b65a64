//! AES-256-XTS (IEEE 1619) without ciphertext stealing, over the crate `aes`.
//!
//! The crate `xts-mode` hands the cipher one block at a time, although a CPU works on 8 to 64 at once. So the tweak loop is here,
//! and the tests compare it with that crate and with NIST's vectors. It has no branch or index that depends on a key or a tweak.

use aes::cipher::{Array, BlockCipherDecrypt as _, BlockCipherEncrypt as _, KeyInit as _};
use aes::{Aes256, Block};

pub(crate) const BLOCK_BYTES: u64 = 16;
/// XTS's data unit. Its number in the file is its tweak.
const UNIT_BYTES: usize = 4096;
const UNIT_BLOCKS: usize = UNIT_BYTES / BLOCK_BYTES as usize;
/// The low terms of the field's polynomial, x^128 + x^7 + x^2 + x + 1.
const POLYNOMIAL: u128 = 0x87;

pub(crate) struct Cipher {
    data: Aes256,
    tweak: Aes256,
}

impl Cipher {
    pub(crate) fn new([data, tweak]: [[u8; 32]; 2]) -> Self {
        Self { data: Aes256::new(&data.into()), tweak: Aes256::new(&tweak.into()) }
    }

    /// Encrypts whole blocks, at this offset of their file.
    pub(crate) fn encrypt(&self, offset: u64, bytes: &mut [u8]) {
        let mut tweaks = [[0; 16]; UNIT_BLOCKS];
        for (offset, blocks) in units(offset, bytes) {
            self.mask_and_run(offset, blocks, &mut tweaks, |blocks| self.data.encrypt_blocks(blocks));
        }
    }

    /// Decrypts whole blocks. A block of zeros stays so: it is a hole, or was never written.
    pub(crate) fn decrypt(&self, offset: u64, bytes: &mut [u8]) {
        let mut tweaks = [[0; 16]; UNIT_BLOCKS];
        let mut decrypt = |offset, blocks: &mut [[u8; 16]]| {
            self.mask_and_run(offset, blocks, &mut tweaks, |blocks| self.data.decrypt_blocks(blocks));
        };
        let is_hole = |block: &[u8; 16]| *block == [0; 16];
        for (offset, blocks) in units(offset, bytes) {
            if !blocks.iter().any(is_hole) {
                decrypt(offset, blocks);
            } else if !blocks.iter().all(is_hole) {
                let holes = Vec::from_iter(blocks.iter().map(is_hole));
                decrypt(offset, blocks);
                for (block, _) in blocks.iter_mut().zip(holes).filter(|(_, is_hole)| *is_hole) {
                    *block = [0; 16];
                }
            }
        }
    }

    /// XORs each block of one unit with its tweak, runs the cipher on all of them, and XORs again. `tweaks` is scratch space.
    fn mask_and_run(
        &self,
        offset: u64,
        blocks: &mut [[u8; 16]],
        tweaks: &mut [[u8; 16]; UNIT_BLOCKS],
        cipher: impl FnOnce(&mut [Block]),
    ) {
        let mut first = Block::from(u128::from(offset / UNIT_BYTES as u64).to_le_bytes());
        self.tweak.encrypt_block(&mut first);
        let skipped = offset % UNIT_BYTES as u64 / BLOCK_BYTES;
        let mut tweak = (0..skipped).fold(u128::from_le_bytes(first.into()), |tweak, _| doubled(tweak));
        for (block, kept) in blocks.iter_mut().zip(&mut *tweaks) {
            *kept = tweak.to_le_bytes();
            *block = (u128::from_le_bytes(*block) ^ tweak).to_le_bytes();
            tweak = doubled(tweak);
        }
        cipher(Array::cast_slice_from_core_mut(blocks));
        for (byte, mask) in blocks.as_flattened_mut().iter_mut().zip(tweaks.as_flattened()) {
            *byte ^= mask;
        }
    }
}

/// Multiplies by x in GF(2^128).
fn doubled(tweak: u128) -> u128 {
    let carry = (tweak.cast_signed() >> 127).cast_unsigned();
    (tweak << 1) ^ (carry & POLYNOMIAL)
}

/// Cuts whole blocks at the ends of their units, and gives each piece with its offset.
fn units(mut offset: u64, mut rest: &mut [u8]) -> impl Iterator<Item = (u64, &mut [[u8; 16]])> {
    assert!((offset | rest.len() as u64).is_multiple_of(BLOCK_BYTES), "there is no ciphertext stealing");
    std::iter::from_fn(move || {
        let start = offset;
        let bytes = rest.len().min(UNIT_BYTES - (offset % UNIT_BYTES as u64) as usize);
        let piece = rest.split_off_mut(..bytes).filter(|piece| !piece.is_empty())?;
        offset += bytes as u64;
        Some((start, piece.as_chunks_mut().0))
    })
}

#[cfg(test)]
mod tests {
    use sim_disk::random::Random;
    use xts_mode::{Xts128, get_tweak_default};

    use super::*;

    /// Unit, key, plaintext and ciphertext: the cases 1 and 101 of each direction in XTSGenAES256.rsp, from NIST's CAVP.
    const VECTORS: [(u64, &str, &str, &str); 4] = [
        (
            187,
            "ef010ca1a3663e32534349bc0bae62232a1573348568fb9ef41768a7674f507a727f98755397d0e0aa32f830338cc7a926c773f09e57b357cd156afbca46e1a0",
            "ed98e01770a853b49db9e6aaf88f0a41b9b56e91a5a2b11d40529254f5523e75",
            "ca20c55e8dc149687d2541de39c3df6300bb5a163c10ced3666b1357db8bd39d",
        ),
        (
            245,
            "f6db5326ea996b16ca0d439b5a0106e3a34ed343db489faad06979009399b03b3cd9ef23332d46414216531d9885a5a30b1964523992f42748202b80a4190d45",
            "bf6a09f93f94d6bdc8c5f5e158916c3371a540e46644f79414d84dda1339397ce90ebb768deeb88ecd2be175a396bb85",
            "b11a252c5776c439ea7baeaae7830418e574b2248cc8b524b7fd0cc8e1ecffa9812f45ae313e3e1f44127b27fb08a613",
        ),
        (
            7,
            "6392c0aeba7f6a217af6ff9fb2e7564796481bd4f20ecd6c60f72ed140a5f2dacddc094b3957c64e9da9e094ef838b63f5bd800a3cd35c9193cff6373979447e",
            "af4a29ab37e9fc4d8ac179ce02392622d28bc4039d11de0ffaa832ec186b4562",
            "1ed5587b6116f6449d4be4cf6a614da0c21b018b157305e50aa38036ec90731f",
        ),
        (
            131,
            "80d30916dd6ae8c4d5ace125960bdaa24386b40ca1af84b270df26a6f0b5aa87d7ee30380d48f5291700317dea6a73ab7b81d395dc5437a7af53f977909e162a",
            "868291be4ddf6e3366225c90f4ea13791514c32c35e700d3fb1ee0238ddd747ba84ae505b343dc379d2b427af586dbbc",
            "d97a069f48d53d98a20ff37dff8e12c04adf05e0d947892c5265d3853e71b0933aacba7ba7863e98175045c7bf5b95f8",
        ),
    ];

    #[test]
    fn nists_vectors_hold_from_any_block_of_their_unit() {
        for (unit, key, plain, encrypted) in VECTORS {
            let [key, plain, encrypted] = [key, plain, encrypted].map(|text| hex::decode(text).unwrap());
            let cipher = Cipher::new(key.as_chunks().0.try_into().unwrap());
            for start in (0..plain.len()).step_by(16) {
                let (offset, mut bytes) = (unit * 4096 + start as u64, plain[start..].to_vec());
                cipher.encrypt(offset, &mut bytes);
                assert_eq!(bytes, encrypted[start..]);
                cipher.decrypt(offset, &mut bytes);
                assert_eq!(bytes, plain[start..]);
            }
        }
    }

    #[test]
    fn any_range_of_blocks_equals_that_of_xts_mode_and_keeps_its_holes() {
        for seed in 0..200 {
            let mut random = Random::new(seed, "cipher");
            let mut keys = [[0; 32]; 2];
            random.fill(keys.as_flattened_mut());
            let mut plain = vec![0; 4 * UNIT_BYTES];
            random.fill(&mut plain);
            let first_unit = random.pick(&[0, 1, 255, 1 << 32, u64::MAX / UNIT_BYTES as u64 - 4]);
            let mut expected = plain.clone();
            let reference = Xts128::new(Aes256::new(&keys[0].into()), Aes256::new(&keys[1].into()));
            reference.encrypt_area(&mut expected, UNIT_BYTES, first_unit.into(), get_tweak_default);

            let start = 16 * random.index(plain.len() / 16);
            let end = start + 16 * (1 + random.index((plain.len() - start) / 16));
            let offset = first_unit * UNIT_BYTES as u64 + start as u64;
            let cipher = Cipher::new(keys);
            let mut bytes = plain[start..end].to_vec();
            cipher.encrypt(offset, &mut bytes);
            assert!(bytes == expected[start..end], "{seed}");

            let mut plain = plain[start..end].to_vec();
            for _ in 0..random.index(3) {
                let from = 16 * random.index(bytes.len() / 16);
                let hole = from..bytes.len().min(from + random.pick(&[16, 512, 2 * UNIT_BYTES]));
                bytes[hole.clone()].fill(0);
                plain[hole].fill(0);
            }
            cipher.decrypt(offset, &mut bytes);
            assert!(bytes == plain, "{seed}");
        }
    }
}
