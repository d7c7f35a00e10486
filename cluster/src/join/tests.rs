mod invite_code;
mod security;
mod support;
