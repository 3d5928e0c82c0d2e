/// Hashes lengths as a 64-bit machine does. ../npm.libsonnet inserts this into wasm-bindgen's macros.
struct DefaultHasher(std::hash::DefaultHasher);

impl DefaultHasher {
    fn new() -> Self {
        Self(Default::default())
    }
}

impl std::hash::Hasher for DefaultHasher {
    fn finish(&self) -> u64 {
        self.0.finish()
    }

    fn write(&mut self, bytes: &[u8]) {
        self.0.write(bytes);
    }

    fn write_usize(&mut self, number: usize) {
        self.0.write_u64(number as u64);
    }
}
