//! PatchObject handling (RFC 8620 §5.3).

use serde_json::Value;

use super::{Object, SetError, pointer::steps};

/// Returns the sorted paths of a patch with their values. Fails if one path is a prefix of another.
pub fn patch_paths(patch: &Object) -> Result<Vec<(Vec<String>, &Value)>, SetError> {
    let mut paths: Vec<_> = patch.iter().map(|(path, value)| (steps(path), value)).collect();
    paths.sort_by(|one, other| one.0.cmp(&other.0));
    match paths.windows(2).find(|pair| pair[1].0.starts_with(&pair[0].0)) {
        Some(pair) => Err(invalid(&pair[0].0, "is changed twice")),
        None => Ok(paths),
    }
}

/// Applies a patch to a record. On error, the record may be partially modified.
pub fn patch(record: &mut Object, patch: &Object) -> Result<(), SetError> {
    for (path, value) in patch_paths(patch)? {
        let Some((last, above)) = path.split_last() else { continue };
        let mut place = &mut *record;
        for step in above {
            let within = place.get_mut(step).and_then(Value::as_object_mut);
            place = within.ok_or_else(|| invalid(&path, "does not lie in an object"))?;
        }
        match value {
            Value::Null => place.remove(last),
            value => place.insert(last.clone(), value.clone()),
        };
    }
    Ok(())
}

fn invalid(path: &[String], what: &str) -> SetError {
    SetError::new("invalidPatch", format!("{} {what}", path.join("/")))
}
