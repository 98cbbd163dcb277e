//! Random numbers from a seed: the same seed gives the same choices, in the same order, for each client.
//!
//! With real processes a seed repeats only the workload and the faults, and not the scheduling.

/// An xorshift64* generator. It is implemented here, so that no update of a dependency changes what a seed means.
#[derive(Clone, Debug)]
pub struct Random(u64);

impl Random {
    /// A generator for a seed. Each value of `user`, such as a client's number, gives a separate sequence.
    pub fn new(seed: u64, user: u64) -> Self {
        let mixed = seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) ^ user.wrapping_mul(0xD1B5_4A32_D192_ED03);
        let mut random = Self(mixed | 1);
        // Similar seeds give similar first numbers, so these are skipped.
        for _ in 0..8 {
            random.bits();
        }
        random
    }

    /// The next 64 bits.
    pub fn bits(&mut self) -> u64 {
        self.0 ^= self.0 >> 12;
        self.0 ^= self.0 << 25;
        self.0 ^= self.0 >> 27;
        self.0.wrapping_mul(0x2545_F491_4F6C_DD1D)
    }

    /// From `least` to `most`, both included.
    pub fn between(&mut self, least: u64, most: u64) -> u64 {
        least + (self.bits() >> 16) % (most - least + 1)
    }

    /// True with a probability of `of_hundred` percent.
    pub fn percent(&mut self, of_hundred: u64) -> bool {
        self.between(0, 99) < of_hundred
    }

    /// A request id of 128 bits, drawn from the seed, so that a run can be repeated.
    pub fn request_id(&mut self) -> String {
        format!("{:016x}{:016x}", self.bits(), self.bits())
    }
}
