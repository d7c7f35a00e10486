//! Writes the server's configuration as a file.

use std::collections::BTreeMap;

use crate::{
    Api, Error, Model, StoredSecret,
    interface::fill_path,
    model::{Key, Section},
    state::{Object, State},
    values::set_at,
    writer,
};

const PREAMBLE: &str = "\
# This file does not replace a backup. It has no mail, credentials, devices or nodes, no public
# folders (nor their newsgroups and groups' links to them), and no shares or delegates of users.
";

const SETTINGS_HEADER: &str = "[settings]\n";

impl Model {
    /// Returns the whole configuration.
    pub async fn export(&self, api: &dyn Api) -> Result<String, Error> {
        let state = self.read_all(api).await?;
        let (mut out, mut has_settings) = (PREAMBLE.to_owned(), false);
        for key in state.ordered_keys() {
            let Some(text) = state.text_of(&key).await else { continue };
            match text.strip_prefix(SETTINGS_HEADER) {
                Some(line) if std::mem::replace(&mut has_settings, true) => out.push_str(line),
                _ => out.extend(["\n", &text]),
            }
        }
        Ok(out)
    }

    /// Returns every object of the export by its TOML key, each as a complete file.
    pub async fn objects(&self, api: &dyn Api) -> Result<BTreeMap<String, String>, Error> {
        let state = self.read_all(api).await?;
        let mut all = BTreeMap::new();
        for key in state.ordered_keys() {
            if let Some(text) = state.text_of(&key).await {
                all.insert(self.of(&key).key_text(&state.objects[&key].name), text);
            }
        }
        Ok(all)
    }

    async fn read_all<'a>(&'a self, api: &'a dyn Api) -> Result<State<'a>, Error> {
        let mut state = State::empty(self, api);
        state.read(&vec![true; self.sections.len()], false).await?;
        Ok(state)
    }
}

impl State<'_> {
    /// Returns the objects in the order of the export, in which each is followed by its own tables.
    fn ordered_keys(&self) -> Vec<Key> {
        let mut keys = Vec::new();
        for key in self.objects.keys().filter(|key| self.model.of(key).parent.is_none()) {
            let children = self.model.children(Some(key.section)).map(|(section, _)| section);
            let sections = std::iter::once(key.section).chain(children);
            keys.extend(sections.map(|section| Key { section, name: key.name.clone() }));
        }
        keys
    }

    /// Returns `None` for an object that nobody has configured.
    async fn text_of(&self, key: &Key) -> Option<String> {
        let (section, object) = (self.model.of(key), self.objects.get(key)?);
        let mut secrets = section.required_credentials();
        for field in section.kind.secrets {
            if self.holds_secret(section, object, field, None).await {
                secrets.push(field);
            }
        }
        if secrets.is_empty() && !object.is_configured() {
            return None;
        }
        let mut fields = self.presented(section, &object.name, object.fields.unpack());
        let mut out = String::new();
        if section.is_settings() {
            out.push_str(SETTINGS_HEADER);
            writer::push_field(&mut out, &writer::key(&object.name), &fields["value"]);
            return Some(out);
        }
        for field in secrets {
            set_at(&mut fields, field, section.variable(&object.name, field).to_value());
        }
        writer::push_table(&mut out, &section.key_text(&object.name), &fields);
        Some(out)
    }

    /// Returns whether the object has a secret in this field and, if it is given, with this value.
    pub(crate) async fn holds_secret(
        &self,
        section: &Section,
        object: &Object,
        field: &str,
        value: Option<&str>,
    ) -> bool {
        let Some((_, operation)) = section.kind.update else { return false };
        let secret = StoredSecret { operation, path: &fill_path(operation, &object.id), field };
        match value {
            Some(value) => self.api.holds_secret(secret, value).await,
            None => self.api.has_secret(secret).await,
        }
    }
}

impl Section {
    /// Returns the credentials without which an object cannot be created.
    pub(crate) fn required_credentials(&self) -> Vec<&'static str> {
        let is_required =
            |name: &&str| self.shape.field(name).is_some_and(|one| one.default.is_none());
        self.kind.credentials.iter().copied().filter(is_required).collect()
    }
}
