//! Extracts the text of a PDF file (ISO 32000-1 §9.4).
//!
//! A page consists of positioned strings. Producers split words over several strings and often omit
//! spaces, so word boundaries are derived from the distance between consecutive strings. The text
//! extraction of `lopdf` ignores positions, and it skips form XObjects.

mod font;
mod form;
mod repair;

use std::{collections::HashMap, ops::Range, rc::Rc};

use lopdf::{
    Dictionary, Document, LoadOptions, Object,
    content::{Content, Operation},
    decode_text_string,
};

use crate::Text;
use font::Font;

/// The maximum decompressed size of a stream.
const MAX_STREAM_BYTES: usize = 32 << 20;
/// The maximum number of operations that are interpreted per file. A large drawing then yields
/// partial text instead of exceeding the time limit.
const MAX_OPERATIONS: usize = 2_000_000;
/// The maximum nesting depth of form XObjects.
const MAX_FORM_DEPTH: usize = 4;
/// The gaps along the baseline, in em, that count as kerning and do not separate words.
const KERNING: Range<f64> = -0.5..0.15;
/// The maximum shift of the baseline within a word, in em.
const MAX_BASELINE_SHIFT: f64 = 0.25;

type Matrix = [f64; 6];
const IDENTITY: Matrix = [1.0, 0.0, 0.0, 1.0, 0.0, 0.0];

fn multiply([a, b, c, d, x, y]: Matrix, by: Matrix) -> Matrix {
    let column = |u: f64, v: f64, index: usize| u * by[index] + v * by[index + 2];
    let (x, y) = (column(x, y, 0) + by[4], column(x, y, 1) + by[5]);
    [column(a, b, 0), column(a, b, 1), column(c, d, 0), column(c, d, 1), x, y]
}

/// The parts of the graphics state that determine the position of text.
#[derive(Clone, Default)]
struct State<'a> {
    /// The current transformation matrix.
    ctm: Matrix,
    line_matrix: Matrix,
    text_matrix: Matrix,
    font: Option<Rc<Font<'a>>>,
    font_size: f64,
    character_spacing: f64,
    word_spacing: f64,
    horizontal_scale: f64,
    leading: f64,
    resources: Option<&'a Dictionary>,
    form_depth: usize,
}

impl State<'_> {
    /// Applies an operator whose only effect is on positions, and ignores any other.
    fn apply(&mut self, operator: &str, numbers: &[f64]) {
        match (operator, numbers) {
            ("cm", &[a, b, c, d, x, y]) => self.ctm = multiply([a, b, c, d, x, y], self.ctm),
            ("BT", _) => self.start_line(IDENTITY),
            ("Tm", &[a, b, c, d, x, y]) => self.start_line([a, b, c, d, x, y]),
            ("Td", &[x, y]) => self.move_line(x, y),
            ("TD", &[x, y]) => {
                self.leading = -y;
                self.move_line(x, y);
            }
            ("T*" | "'" | "\"", _) => self.move_line(0.0, -self.leading),
            ("TL", &[leading]) => self.leading = leading,
            ("Tf", &[size]) => self.font_size = size,
            ("Tc", &[spacing]) => self.character_spacing = spacing,
            ("Tw", &[spacing]) => self.word_spacing = spacing,
            ("Tz", &[percent]) => self.horizontal_scale = percent / 100.0,
            _ => {}
        }
    }

    fn start_line(&mut self, matrix: Matrix) {
        (self.line_matrix, self.text_matrix) = (matrix, matrix);
    }

    fn move_line(&mut self, x: f64, y: f64) {
        self.start_line(multiply([1.0, 0.0, 0.0, 1.0, x, y], self.line_matrix));
    }

    fn advance(&mut self, distance: f64) {
        let x = distance * self.horizontal_scale;
        self.text_matrix = multiply([1.0, 0.0, 0.0, 1.0, x, 0.0], self.text_matrix);
    }

    /// Returns whether the current position continues a word that ended at this point of the page.
    fn continues_from(&self, (end_x, end_y): (f64, f64)) -> bool {
        let [a, b, _, _, x, y] = multiply(self.text_matrix, self.ctm);
        let (dx, dy, scale) = (x - end_x, y - end_y, (a * a + b * b) * self.font_size);
        let (along, across) = ((dx * a + dy * b) / scale, (dy * a - dx * b) / scale);
        KERNING.contains(&along) && across.abs() < MAX_BASELINE_SHIFT
    }
}

pub(crate) fn extract(file: &[u8], text: &mut Text) {
    let options = LoadOptions::with_max_decompressed_size(MAX_STREAM_BYTES);
    let Ok(mut document) = Document::load_mem_with_options(file, options) else { return };
    repair::repair_fonts(&mut document);
    // What a person has entered comes first, so that a long form cannot displace it.
    form::extract(&document, text);
    let mut interpreter = Interpreter {
        document: &document,
        text,
        fonts: HashMap::new(),
        string_end: (0.0, 0.0),
        actual_text: None,
        operations: 0,
    };
    for page in document.page_iter() {
        if interpreter.is_finished() {
            break;
        }
        let (direct, ids) = document.get_page_resources(page).unwrap_or_default();
        let resources = direct.or_else(|| document.get_dictionary(*ids.first()?).ok());
        let state = State { ctm: IDENTITY, horizontal_scale: 1.0, resources, ..State::default() };
        let content = document.get_page_content_with_limit(page, MAX_STREAM_BYTES);
        interpreter.run(&content.unwrap_or_default(), state);
        interpreter.text.separate();
    }
}

struct Interpreter<'a> {
    document: &'a Document,
    text: &'a mut Text,
    /// The loaded fonts, keyed by the address of their dictionary.
    fonts: HashMap<*const Dictionary, Option<Rc<Font<'a>>>>,
    /// The point on the page at which the previous string ended.
    string_end: (f64, f64),
    /// The text that replaces the glyphs of the current marked content, such as a ligature.
    actual_text: Option<String>,
    operations: usize,
}

impl<'a> Interpreter<'a> {
    fn is_finished(&self) -> bool {
        self.text.is_full() || self.operations >= MAX_OPERATIONS
    }

    /// Interprets a content stream up to its end or its first syntax error.
    fn run(&mut self, content: &[u8], mut state: State<'a>) {
        let mut saved = Vec::new();
        for Operation { operator, operands } in Content::decode_iter(content).flatten() {
            if self.is_finished() {
                break;
            }
            self.operations += 1;
            let numbers: Vec<f64> = operands.iter().filter_map(number).collect();
            state.apply(&operator, &numbers);
            match (operator.as_str(), operands.as_slice()) {
                ("q", _) => saved.push(state.clone()),
                ("Q", _) => state = saved.pop().unwrap_or(state),
                ("Tf", [name, _]) => state.font = self.font(&state, name),
                ("Tj" | "'" | "\"", [.., string]) => self.show(&mut state, string),
                ("TJ", [Object::Array(items)]) => {
                    items.iter().for_each(|item| self.show(&mut state, item));
                }
                ("BDC", [_, Object::Dictionary(properties)]) => {
                    self.actual_text =
                        properties.get(b"ActualText").and_then(decode_text_string).ok();
                }
                ("EMC", _) => self.actual_text = None,
                ("Do", [name]) => {
                    if let Some((content, inner)) = self.form(&state, name) {
                        self.run(&content, inner);
                    }
                }
                _ => {}
            }
        }
    }

    /// Shows a string, or applies a position adjustment in thousandths of an em.
    fn show(&mut self, state: &mut State<'a>, item: &Object) {
        if let Some(adjustment) = number(item) {
            state.advance(-adjustment / 1000.0 * state.font_size);
        }
        let (Ok(codes), Some(font)) = (item.as_str(), state.font.clone()) else { return };
        if !state.continues_from(self.string_end) {
            self.text.separate();
        }
        let replacement = self.actual_text.as_mut().map(std::mem::take);
        self.text.push(&replacement.unwrap_or_else(|| font.decode(codes)));
        state.advance(font.width(codes, state));
        let [.., x, y] = multiply(state.text_matrix, state.ctm);
        self.string_end = (x, y);
    }

    fn resource(&self, state: &State<'a>, kind: &[u8], name: &Object) -> Option<&'a Object> {
        let all = self.document.get_dict_in_dict(state.resources?, kind).ok()?;
        all.get_deref(name.as_name().ok()?, self.document).ok()
    }

    fn font(&mut self, state: &State<'a>, name: &Object) -> Option<Rc<Font<'a>>> {
        let (document, font) =
            (self.document, self.resource(state, b"Font", name)?.as_dict().ok()?);
        let load = || Font::load(document, font).map(Rc::new);
        self.fonts.entry(std::ptr::from_ref(font)).or_insert_with(load).clone()
    }

    /// Returns the content of a form XObject and the state in which it is drawn.
    fn form(&self, state: &State<'a>, name: &Object) -> Option<(Vec<u8>, State<'a>)> {
        let form = self.resource(state, b"XObject", name)?.as_stream().ok()?;
        let subtype = form.dict.get(b"Subtype").and_then(Object::as_name).ok()?;
        if subtype != b"Form" || state.form_depth == MAX_FORM_DEPTH {
            return None;
        }
        let own = self.document.get_dict_in_dict(&form.dict, b"Resources").ok();
        let (resources, form_depth) = (own.or(state.resources), state.form_depth + 1);
        let mut inner = State { resources, form_depth, ..state.clone() };
        inner.apply("cm", &numbers(self.document, form.dict.get(b"Matrix").ok()));
        Some((form.get_plain_content_with_limit(MAX_STREAM_BYTES).ok()?, inner))
    }
}

fn number(object: &Object) -> Option<f64> {
    object.as_float_f64().ok()
}

/// Returns the elements of an array, with all indirect references resolved.
fn elements<'a>(document: &'a Document, array: Option<&'a Object>) -> Vec<&'a Object> {
    let resolve = |object: &'a Object| document.dereference(object).ok().map(|(_, found)| found);
    let array = array.and_then(resolve).and_then(|array| array.as_array().ok());
    array.into_iter().flatten().filter_map(resolve).collect()
}

fn numbers(document: &Document, array: Option<&Object>) -> Vec<f64> {
    elements(document, array).into_iter().filter_map(number).collect()
}
