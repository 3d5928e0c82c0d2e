//! The objects in a project's files, and the use that an evaluation has made of them.

use std::collections::{HashMap, HashSet};

use jrsonnet_evaluator::{
    IStr, ObjValue,
    parser::{LocExpr, Span},
    val::ArrValue,
};

/// Maximum number of objects that are examined for one literal.
const LAYERS_MAX: usize = 64;

#[derive(Default)]
pub(super) struct Record {
    /// The file that the evaluator is about to ask for.
    pub(super) parsed: Option<LocExpr>,
    pub(super) literals: Vec<Literal>,
    pub(super) layers: Vec<Layer>,
    /// The positions of the literals of each object.
    parts: HashMap<ObjValue, Vec<usize>>,
    /// The names of all fields that the project's code would read.
    pub(super) mentions: HashSet<IStr>,
}

/// An object as the project's file spells it.
#[derive(Default)]
pub(super) struct Literal {
    pub(super) fields: Vec<Field>,
    /// The number of its fields, including those without a probe.
    pub(super) size: usize,
    pub(super) mentions: HashSet<IStr>,
    layers: usize,
}

pub(super) struct Field {
    pub(super) name: IStr,
    pub(super) at: Span,
    /// `true` for `name+:`.
    pub(super) appends: bool,
    pub(super) is_read: bool,
}

/// A literal as a part of an object that the evaluation has used.
pub(super) struct Layer {
    pub(super) literal: usize,
    pub(super) object: ObjValue,
    /// The lazy values of the literal's fields, without what they append to.
    pub(super) values: ArrValue,
}

impl Layer {
    pub(super) fn extends_another(&self, record: &Record) -> bool {
        self.object.fields_ex(true).len() > record.literals[self.literal].size
    }
}

impl Record {
    /// Returns the project's literals that an object consists of.
    pub(super) fn parts(&self, object: &ObjValue) -> impl Iterator<Item = &Literal> {
        self.parts.get(object).into_iter().flatten().map(|position| &self.literals[*position])
    }

    pub(super) fn add_layer(&mut self, layer: Layer) {
        let literal = &mut self.literals[layer.literal];
        literal.layers += 1;
        self.parts.entry(layer.object.clone()).or_default().push(layer.literal);
        if literal.layers <= LAYERS_MAX {
            self.layers.push(layer);
        }
    }
}
