//! PatchObject handling (RFC 8620 §5.3).

use serde_json::Value;

use super::{Object, SetError, pointer::parse_pointer};

/// Returns the sorted paths of a patch with their values. Fails if one path is a prefix of another.
pub fn parse_patch(patch: &Object) -> Result<Vec<(Vec<String>, &Value)>, SetError> {
    let mut paths: Vec<_> =
        patch.iter().map(|(path, value)| (parse_pointer(path), value)).collect();
    paths.sort_by(|one, other| one.0.cmp(&other.0));
    match paths.windows(2).find(|pair| pair[1].0.starts_with(&pair[0].0)) {
        Some(pair) => Err(invalid_patch(&pair[0].0, "is patched more than once")),
        None => Ok(paths),
    }
}

/// Applies a patch to a record. On error, the record may be partially modified.
pub fn apply_patch(record: &mut Object, patch: &Object) -> Result<(), SetError> {
    for (path, value) in parse_patch(patch)? {
        let Some((last, parents)) = path.split_last() else { continue };
        let mut object = &mut *record;
        for segment in parents {
            let child = object.get_mut(segment).and_then(Value::as_object_mut);
            object =
                child.ok_or_else(|| invalid_patch(&path, "has a parent that is not an object"))?;
        }
        match value {
            Value::Null => object.remove(last),
            value => object.insert(last.clone(), value.clone()),
        };
    }
    Ok(())
}

fn invalid_patch(path: &[String], what: &str) -> SetError {
    SetError::new("invalidPatch", format!("{} {what}", path.join("/")))
}
