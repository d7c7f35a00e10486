//! Tries the servers of a source in turn until one of them serves.

use posthouse_directory::SourceSpec;

use crate::{Controller, SourceError, UnboundConnection, error::catch_panic, locate};

/// Runs `attempt` on a connection to each server until it succeeds, or fails in a way that another
/// server would repeat.
pub(crate) async fn first_available<T, F>(
    spec: &SourceSpec,
    controllers: Vec<Controller>,
    attempt: impl Fn(UnboundConnection) -> F,
) -> Result<T, SourceError>
where
    F: Future<Output = Result<T, SourceError>>,
{
    let mut errors = Vec::new();
    for controller in controllers {
        let run = async {
            let connection = UnboundConnection::open(spec, &controller).await?;
            attempt(connection).await
        };
        let error = match Box::pin(catch_panic(&controller.host, run)).await {
            Ok(done) => return Ok(done),
            Err(error) => error,
        };
        if !error.should_fail_over_for(&spec.bind_name) {
            return Err(error);
        }
        if !matches!(error, SourceError::ReadOnly { .. } | SourceError::WrongPassword) {
            let host = controller.to_string();
            tracing::warn!(target: "warning", source = spec.name, host, %error, "skipping a failed domain controller");
            locate::mark_failed(&controller);
        }
        errors.push(error);
    }
    Err(most_relevant(errors).unwrap_or_else(|| SourceError::NoControllers {
        domain: spec.directory_domain.clone(),
        cause: "none are configured".into(),
    }))
}

/// Works like [`first_available`], but skips read-only domain controllers. If only such controllers
/// are configured, a writable one is looked up in DNS.
pub async fn first_writable<T, F>(
    spec: &SourceSpec,
    attempt: impl Fn(UnboundConnection) -> F,
) -> Result<T, SourceError>
where
    F: Future<Output = Result<T, SourceError>>,
{
    let attempt = &attempt;
    let if_writable = |mut connection: UnboundConnection| async move {
        if connection.is_read_only().await? {
            return Err(SourceError::ReadOnly { host: connection.controller.host });
        }
        attempt(connection).await
    };
    let read_only = match first_available(spec, locate::controllers(spec).await?, if_writable).await
    {
        Err(error @ SourceError::ReadOnly { .. }) if !spec.controllers.is_empty() => error,
        result => return result,
    };
    let discovered = SourceSpec { controllers: Vec::new(), ..spec.clone() };
    let controllers = locate::controllers(&discovered).await.map_err(|_| read_only)?;
    first_available(spec, controllers, if_writable).await
}

/// Returns the first error of the kind that tells the administrator the most.
fn most_relevant(errors: Vec<SourceError>) -> Option<SourceError> {
    errors.into_iter().min_by_key(|error| match error {
        SourceError::WrongPassword => 0,
        SourceError::ReadOnly { .. } => 2,
        _ => 1,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failure_of_a_writable_controller_is_reported_before_a_read_only_one() {
        let read_only = || SourceError::ReadOnly { host: "rodc".into() };
        let down = |host: &str| SourceError::Unreachable { host: host.into(), cause: "".into() };
        for (errors, expected) in [
            (vec![read_only(), down("dc1"), down("dc2")], Some(down("dc1"))),
            (vec![down("dc1"), SourceError::WrongPassword], Some(SourceError::WrongPassword)),
            (vec![read_only()], Some(read_only())),
            (vec![], None),
        ] {
            assert_eq!(most_relevant(errors), expected);
        }
    }
}
