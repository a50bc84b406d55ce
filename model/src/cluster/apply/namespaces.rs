//! Applies the commands that create, remove, limit and clear namespaces.

use crate::{
    cluster::{
        command::{Outcome, Rejection, Reply},
        quota::Quota,
        state::{ClusterState, Namespace},
    },
    config::Backend,
    events::NotifyFlags,
    ids::{Generation, NamespaceId},
    key::{DEFAULT_NAMESPACE, NAMESPACES_MAX, is_namespace},
};

impl ClusterState {
    pub(super) fn create_namespace(&mut self, index: u64, name: &str) -> Outcome {
        if !is_namespace(name) {
            return Err(Rejection::BadNamespaceName);
        }
        if let Some(id) = self.namespace_id(name) {
            return Ok(Reply::Namespace(id));
        }
        if self.namespaces.len() >= NAMESPACES_MAX {
            return Err(Rejection::TooManyNamespaces(NAMESPACES_MAX));
        }
        let id = NamespaceId(index);
        self.namespaces.insert(id, Namespace::named(name));
        Ok(Reply::Namespace(id))
    }

    pub(super) fn remove_namespace(&mut self, id: NamespaceId) -> Outcome {
        match self.namespaces.get(&id) {
            None => Err(Rejection::UnknownNamespace),
            Some(namespace) if namespace.name == DEFAULT_NAMESPACE => Err(Rejection::DefaultNamespace),
            Some(_) => {
                self.namespaces.remove(&id);
                self.reservations.remove(&id);
                self.notifications.remove(&id);
                self.nearest_reads.remove(&id);
                self.memory_acks.remove(&id);
                self.dictionary_namespaces.remove(&id);
                self.mapped_fields.retain(|(owner, _), _| owner.namespace() != Some(&id));
                self.own_fields.retain(|(namespace, _), _| *namespace != id);
                self.configs.retain(|(namespace, _), _| *namespace != id);
                Ok(Reply::Done)
            }
        }
    }

    pub(super) fn set_quota(&mut self, id: NamespaceId, quota: Quota) -> Outcome {
        self.namespaces.get_mut(&id).ok_or(Rejection::UnknownNamespace)?.quota = quota;
        Ok(Reply::Done)
    }

    pub(super) fn set_notifications(&mut self, id: NamespaceId, flags: NotifyFlags) -> Outcome {
        if !self.namespaces.contains_key(&id) {
            return Err(Rejection::UnknownNamespace);
        }
        self.notifications.insert(id, flags);
        self.notifications.retain(|_, flags| *flags != NotifyFlags::default());
        Ok(Reply::Done)
    }

    pub(super) fn clear(&mut self, index: u64, id: NamespaceId, backend: Backend) -> Outcome {
        let namespace = self.namespaces.get_mut(&id).ok_or(Rejection::UnknownNamespace)?;
        namespace.generations.insert(backend, Generation(index));
        Ok(Reply::Cleared(Generation(index)))
    }

    pub(super) fn silence(&mut self, index: u64, id: NamespaceId, backend: Backend) -> Outcome {
        let namespace = self.namespaces.get_mut(&id).ok_or(Rejection::UnknownNamespace)?;
        namespace.silent.entry(backend).or_default().insert(index);
        Ok(Reply::Silenced(index))
    }

    /// Ends the suspension of reads from non-primary replicas that one clear began. Such reads resume once no other
    /// clear of the space is in progress.
    pub(super) fn end_silence(&mut self, id: NamespaceId, backend: Backend, since: u64) -> Outcome {
        let namespace = self.namespaces.get_mut(&id).ok_or(Rejection::UnknownNamespace)?;
        if let Some(clears) = namespace.silent.get_mut(&backend) {
            clears.remove(&since);
            namespace.silent.retain(|_, clears| !clears.is_empty());
        }
        Ok(Reply::Done)
    }
}
