//! Compiles and runs Sieve scripts (RFC 5228) without I/O. Only this module and its submodules use
//! the interpreter crate.

mod execution;
mod rewrite;
mod validation;

use std::sync::{Arc, LazyLock};

use sieve::{
    Compiler, Runtime, Sieve,
    compiler::grammar::{Capability, Comparator},
};

use super::{
    SieveHost, SieveInput, SieveResult, UserRules,
    sieve_syntax::{Item, Syntax},
};

/// Maximum size of a script, in bytes.
pub const MAX_SCRIPT_SIZE: usize = 64 << 10;
/// Maximum size of a script that the web UI generates, including its embedded rules.
const MAX_GENERATED_SIZE: usize = 192 << 10;
/// Maximum number of instructions in one run.
const MAX_INSTRUCTIONS: usize = 20_000;
/// Maximum number of scripts that one script may include, and the maximum depth of includes.
const MAX_INCLUDES: usize = 10;
/// Maximum nesting depth of blocks and of tests.
const MAX_NESTING: usize = 32;

/// The extensions that scripts may not use. Those that rewrite a message would break its signatures
/// and let users forge our header fields. The others need features that this server does not
/// provide.
const DISABLED_CAPABILITIES: &[Capability] = &[
    Capability::EditHeader,
    Capability::Replace,
    Capability::Enclose,
    Capability::Convert,
    Capability::ExtLists,
    Capability::Enotify,
    Capability::RedirectDeliverBy,
    Capability::MboxMetadata,
    Capability::ServerMetadata,
    Capability::ImapSieve,
    Capability::Expressions,
    Capability::While,
];

/// The extensions that have no effect and are not announced. Stored scripts may require them.
const INERT_CAPABILITIES: &[Capability] = &[
    Capability::Comparator(Comparator::Elbonia),
    Capability::EnvelopeDeliverBy,
    Capability::MailboxId,
    Capability::RedirectDsn,
];

static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| {
    DISABLED_CAPABILITIES
        .iter()
        .fold(Runtime::new(), |runtime, capability| runtime.without_capability(capability.clone()))
        .with_cpu_limit(MAX_INSTRUCTIONS)
        .with_max_nested_includes(MAX_INCLUDES)
});

/// Returns the supported extensions in the format of the ManageSieve capability list.
pub fn extensions() -> String {
    let mut names: Vec<String> = Capability::all()
        .iter()
        .filter(|one| !DISABLED_CAPABILITIES.contains(one) && !INERT_CAPABILITIES.contains(one))
        .map(ToString::to_string)
        .collect();
    names.sort_unstable();
    names.join(" ")
}

/// A compiled Sieve script.
#[derive(Clone, Debug)]
pub struct SieveScript {
    compiled: Arc<Sieve>,
    /// The script decides itself what happens to spam: it uses `spamtest`, or the web UI generated
    /// it from rules that each have this option.
    handles_spam: bool,
    /// The source of a script with dates in the local time zone, which the crate takes to be UTC.
    with_local_dates: Option<Arc<Syntax>>,
}

impl SieveScript {
    /// Compiles a script that is about to be saved, and refuses commands that can never be carried
    /// out. The error names the line.
    pub fn compile(text: &str) -> Result<Self, String> {
        let (syntax, is_generated) = parse(text)?;
        compile_text(&rewrite::for_validation(&syntax)?)?;
        validation::validate(&syntax)?;
        Self::from_syntax(&syntax, is_generated)
    }

    /// Compiles a stored script, which an earlier release may have accepted. A command that cannot
    /// be carried out is reported when it is reached, and the other commands still run.
    pub fn compile_stored(text: &str) -> Result<Self, String> {
        let (mut syntax, is_generated) = parse(text)?;
        // Earlier releases ignored a final command without a semicolon.
        syntax.items.pop_if(|item| matches!(item, Item::Call(_)));
        Self::from_syntax(&syntax, is_generated)
    }

    fn from_syntax(syntax: &Syntax, is_generated: bool) -> Result<Self, String> {
        Ok(Self {
            compiled: Arc::new(compile_text(&rewrite::for_execution(syntax)?)?),
            handles_spam: is_generated || syntax.calls().any(|call| call.name == "spamtest"),
            with_local_dates: (!is_generated && syntax.calls().any(rewrite::has_local_date))
                .then(|| Arc::new(syntax.clone())),
        })
    }

    /// Returns the program for a time zone, which the crate accepts only as a constant.
    fn program(&self, utc_offset: i32) -> Result<Arc<Sieve>, String> {
        let Some(syntax) = self.with_local_dates.as_ref().filter(|_| utc_offset != 0) else {
            return Ok(self.compiled.clone());
        };
        let local = rewrite::with_zone(syntax, utc_offset);
        Ok(Arc::new(compile_text(&rewrite::for_execution(&local)?)?))
    }

    /// Runs the script. The error message is intended for the script's owner.
    pub fn run(&self, mail: &SieveInput<'_>, host: &dyn SieveHost) -> Result<SieveResult, String> {
        execution::run(self, mail, host)
    }
}

/// Parses a script, and returns whether the web UI generated it. Such a script is generated again
/// from the rules that it records, so that scripts stored by earlier releases behave like new ones.
fn parse(text: &str) -> Result<(Syntax, bool), String> {
    if text.len() > MAX_GENERATED_SIZE {
        return Err(format!("the script exceeds the limit of {MAX_SCRIPT_SIZE} bytes"));
    }
    let generated = UserRules::from_script(text).and_then(|rules| rules.generate().ok());
    Ok((Syntax::parse(generated.as_deref().unwrap_or(text))?, generated.is_some()))
}

fn compile_text(rewritten: &str) -> Result<Sieve, String> {
    let compiler = Compiler::new()
        .with_max_script_size(rewrite::MAX_SIZE)
        .with_max_string_size(rewrite::MAX_SIZE)
        .with_max_nested_blocks(MAX_NESTING)
        .with_max_nested_tests(MAX_NESTING)
        .with_max_includes(MAX_INCLUDES);
    compiler.compile(rewritten.as_bytes()).map_err(|error| {
        // The column refers to the rewritten script, so it is omitted.
        let text = error.to_string();
        let reason = text.rsplit_once(" at line ").map_or(text.as_str(), |(reason, _)| reason);
        format!("line {}: {reason}", error.line_num().max(1))
    })
}

impl UserRules {
    /// Generates the Sieve script and checks that it compiles. The error describes what is invalid.
    pub fn to_script(&self) -> Result<String, String> {
        let text = self.generate()?;
        SieveScript::compile(&text).map(|_| text)
    }
}
