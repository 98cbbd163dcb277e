//! The records of jobs in the store.

use super::usage::Delta;
use super::{RecordStore, StoredRecords};
use crate::records::job::Job;
use kunci_types::ResourceName;
use triomphe::Arc;

impl RecordStore {
    pub(crate) fn job(&self, name: &ResourceName) -> Option<&Job> {
        self.records.jobs.get(name.as_str()).map(|job| &**job)
    }

    pub(crate) fn job_count(&self) -> u64 {
        self.index.job_deadlines.len() as u64
    }

    /// Adds or replaces a job. Most starts find their job done and change nothing, which then costs no copy.
    pub(crate) fn put_job(&mut self, job: Job) {
        match self.records.jobs.get(job.name.as_str()) {
            Some(old) if **old == job => return,
            Some(old) => self.index.job(old, Delta::Out),
            None => {}
        }
        self.index.job(&job, Delta::In);
        self.records.jobs.insert(job.name.clone(), Arc::new(job));
    }

    pub(crate) fn remove_job(&mut self, name: &ResourceName) {
        if let Some(old) = self.records.jobs.get(name.as_str()) {
            self.index.job(old, Delta::Out);
            self.records.jobs.update(name.as_str(), |_| false);
        }
    }
}

impl StoredRecords {
    /// The jobs whose names are `from` or later, in order.
    pub(crate) fn jobs_from(&self, from: &str) -> impl Iterator<Item = &Job> + use<'_> {
        self.jobs.iter_from(from).map(|(_, job)| &**job)
    }
}
