//! Draws the id of a new cluster.

pub use kunci_core::cell::ClusterId;

/// Draws an id from the system's random numbers.
pub fn random_cluster_id() -> std::io::Result<ClusterId> {
    let mut bytes = [0; 16];
    kunci_process::fill_random(&mut bytes)?;
    Ok(u128::from_be_bytes(bytes).into())
}
