//! Pairs the parts of two modules.
//!
//! The functions that the modules define are paired in four steps:
//!
//! 1. leading and trailing functions that are byte-for-byte identical
//! 2. functions with the same name, provided that the name occurs the same number of times on both
//!    sides
//! 3. functions with the same instructions, apart from the indices in them
//! 4. functions that have the same type and come shortly after an existing pair
//!
//! Each step only sorts and scans, so no step compares every function with every other.

use std::{
    hash::{DefaultHasher, Hasher},
    mem::discriminant,
};

use wasmparser::{ConstExpr, Export, ExternalKind, FunctionBody, Global, Operator, TypeRef};

use super::{
    IndexPair, Sides,
    module::Module,
    reference::{Reference, References},
};

/// Maximum number of functions after the last pair that `pair_by_position` considers.
const LOOKAHEAD_MAX: usize = 16;

/// A pairing between the parts of two modules.
pub(super) struct Matching {
    pub(super) functions: Pairs,
    pub(super) globals: Pairs,
    /// A number for each type. Types with the same encoding have the same number. Types that refer
    /// to other types can differ even if their encoding is the same, but only modules that use
    /// garbage collection have such types.
    types: Sides<Vec<u32>>,
    /// `true` if any part has a different index on the other side.
    pub(super) renumbered: bool,
}

impl Matching {
    pub(super) fn new(left: &Module<'_>, right: &Module<'_>) -> Self {
        let mut matching = Self {
            functions: Pairs::new(left.function_types.len(), right.function_types.len()),
            globals: Pairs::new(left.global_count() as usize, right.global_count() as usize),
            types: classes(&left.types, &right.types),
            renumbered: false,
        };
        matching.pair_imports(left, right);
        matching.pair_own_globals(left, right);
        matching.pair_equal_ends(left, right);
        matching.pair_by_name(left, right);
        matching.pair_by_instructions(left, right);
        matching.pair_by_position(left, right);
        let types = matching
            .types
            .left
            .iter()
            .zip(&matching.types.right)
            .any(|(left, right)| left != right);
        matching.renumbered =
            types || matching.functions.renumbered() || matching.globals.renumbered();
        matching
    }

    fn pair_imports(&mut self, left: &Module<'_>, right: &Module<'_>) {
        let pairs_of_type = |test: fn(&TypeRef) -> bool| {
            pair_keys(&left.import_keys_of(test), &right.import_keys_of(test))
        };
        let functions = pairs_of_type(|ty| matches!(ty, TypeRef::Func(_) | TypeRef::FuncExact(_)));
        self.functions.pair_all(&functions);
        self.globals.pair_all(&pairs_of_type(|ty| matches!(ty, TypeRef::Global(_))));
    }

    /// Pairs the globals that the modules define, first by name and then by position.
    fn pair_own_globals(&mut self, left: &Module<'_>, right: &Module<'_>) {
        let (free_left, free_right) =
            self.globals.unpaired(left.imported_globals, right.imported_globals);
        self.globals.pair_by_key(
            left.globals_by_name(free_left),
            right.globals_by_name(free_right),
            GroupRule::SameSize,
        );
        let (from, to) = (
            left.imported_globals..left.global_count(),
            right.imported_globals..right.global_count(),
        );
        for (left, right) in from.zip(to) {
            self.globals.pair(left, right);
        }
    }

    fn pair_equal_ends(&mut self, left: &Module<'_>, right: &Module<'_>) {
        let same = |matching: &Self, l: u32, r: u32| {
            left.function_name(l) == right.function_name(r)
                && matching.same_signature(left, right, l, r)
                && left.body_bytes(l) == right.body_bytes(r)
        };
        let own =
            |module: &Module<'_>| module.imported_functions..module.function_types.len() as u32;
        let mut forwards = own(left).zip(own(right));
        let first = forwards.find(|(l, r)| {
            let same = same(self, *l, *r);
            if same {
                self.functions.pair(*l, *r);
            }
            !same
        });
        let Some((first_left, first_right)) = first else { return };
        for (l, r) in own(left).rev().zip(own(right).rev()) {
            if l < first_left || r < first_right || !same(self, l, r) {
                return;
            }
            self.functions.pair(l, r);
        }
    }

    fn pair_by_name(&mut self, left: &Module<'_>, right: &Module<'_>) {
        let (free_left, free_right) =
            self.functions.unpaired(left.imported_functions, right.imported_functions);
        self.functions.pair_by_key(
            left.functions_by_name(free_left),
            right.functions_by_name(free_right),
            GroupRule::SameSize,
        );
    }

    fn pair_by_instructions(&mut self, left: &Module<'_>, right: &Module<'_>) {
        let (free_left, free_right) =
            self.functions.unpaired(left.imported_functions, right.imported_functions);
        if free_left.is_empty() || free_right.is_empty() {
            return;
        }
        let left: Vec<_> = free_left
            .into_iter()
            .map(|at| (self.fingerprint(left, at, ModuleSide::Left), at))
            .collect();
        let right: Vec<_> = free_right
            .into_iter()
            .map(|at| (self.fingerprint(right, at, ModuleSide::Right), at))
            .collect();
        self.functions.pair_by_key(left, right, GroupRule::AnySize);
    }

    fn pair_by_position(&mut self, left: &Module<'_>, right: &Module<'_>) {
        let mut next = right.imported_functions as usize;
        for l in left.imported_functions..left.function_types.len() as u32 {
            if let Some(found) = self.functions.right_of(l) {
                next = found as usize + 1;
                continue;
            }
            let ahead = (next..right.function_types.len()).take(LOOKAHEAD_MAX).map(|at| at as u32);
            let mut free = ahead.take_while(|r| self.functions.left_of(*r).is_none());
            if let Some(r) = free.find(|r| self.same_signature(left, right, l, *r)) {
                self.functions.pair(l, r);
                next = r as usize + 1;
            }
        }
    }

    /// Returns a hash of a function's type and instructions. References to functions and globals
    /// that have not been paired are treated as equal.
    fn fingerprint(&self, module: &Module<'_>, at: u32, side: ModuleSide) -> u64 {
        let mut hash = DefaultHasher::new();
        let ty = module.function_types.get(at as usize).copied().unwrap_or_default();
        hash.write_u32(self.type_class(ty, side));
        let Some(body) = module.body(at) else { return hash.finish() };
        let range = body.range();
        // The bytes before this offset have already been hashed.
        let mut done = range.start;
        if let Ok(mut references) = References::new(&body) {
            while let Ok(Some((at, reference, end))) = references.next() {
                hash.write(module.slice(done..at + 1));
                hash.write_u32(self.reference_number(reference, side));
                done = end;
            }
        }
        hash.write(module.slice(done..range.end));
        hash.finish()
    }

    /// Returns a number for the referenced part. Paired parts have the same number.
    fn reference_number(&self, reference: Reference, side: ModuleSide) -> u32 {
        /// The number assigned to unpaired parts.
        const NO_PAIR: u32 = u32::MAX;
        match reference {
            Reference::Function(at) => self.functions.left_index(at, side).unwrap_or(NO_PAIR),
            Reference::Global(at) => self.globals.left_index(at, side).unwrap_or(NO_PAIR),
            Reference::Type { ty, .. } => self.type_class(ty, side),
        }
    }

    fn type_class(&self, ty: u32, side: ModuleSide) -> u32 {
        let classes = match side {
            ModuleSide::Left => &self.types.left,
            ModuleSide::Right => &self.types.right,
        };
        classes.get(ty as usize).copied().unwrap_or(u32::MAX)
    }

    /// Returns `true` if the types of two functions have the same encoding.
    pub(super) fn same_signature(
        &self,
        left: &Module<'_>,
        right: &Module<'_>,
        l: u32,
        r: u32,
    ) -> bool {
        match (left.function_types.get(l as usize), right.function_types.get(r as usize)) {
            (Some(l), Some(r)) => self.same_type(*l, *r),
            _ => false,
        }
    }

    fn same_type(&self, left: u32, right: u32) -> bool {
        match (self.types.left.get(left as usize), self.types.right.get(right as usize)) {
            (Some(left), Some(right)) => left == right,
            _ => left == right,
        }
    }

    pub(super) fn same_type_ref(&self, left: &TypeRef, right: &TypeRef) -> bool {
        match (left, right) {
            (TypeRef::Func(l), TypeRef::Func(r))
            | (TypeRef::FuncExact(l), TypeRef::FuncExact(r)) => self.same_type(*l, *r),
            (TypeRef::Tag(l), TypeRef::Tag(r)) => self.same_type(l.func_type_idx, r.func_type_idx),
            _ => left == right,
        }
    }

    pub(super) fn same_global(&self, left: &Global<'_>, right: &Global<'_>) -> bool {
        left.ty == right.ty && self.same_expression(&left.init_expr, &right.init_expr)
    }

    pub(super) fn same_export(&self, left: &Export<'_>, right: &Export<'_>) -> bool {
        left.kind == right.kind
            && match left.kind {
                ExternalKind::Func | ExternalKind::FuncExact => {
                    self.functions.same(left.index, right.index)
                }
                ExternalKind::Global => self.globals.same(left.index, right.index),
                ExternalKind::Table | ExternalKind::Memory | ExternalKind::Tag => {
                    left.index == right.index
                }
            }
    }

    pub(super) fn same_expression(&self, left: &ConstExpr<'_>, right: &ConstExpr<'_>) -> bool {
        let mut left = left.get_operators_reader().into_iter().map_while(Result::ok);
        let mut right = right.get_operators_reader().into_iter().map_while(Result::ok);
        loop {
            match (left.next(), right.next()) {
                (Some(l), Some(r)) if self.same_operator(&l, &r) => {}
                (None, None) => return true,
                _ => return false,
            }
        }
    }

    /// Returns `true` if two instructions are the same and refer to the same parts.
    pub(super) fn same_operator(&self, left: &Operator<'_>, right: &Operator<'_>) -> bool {
        match (Reference::from_operator(left), Reference::from_operator(right)) {
            (None, None) => left == right,
            (Some(l), Some(r)) => {
                discriminant(left) == discriminant(right) && self.same_reference(l, r)
            }
            _ => false,
        }
    }

    fn same_reference(&self, left: Reference, right: Reference) -> bool {
        match (left, right) {
            (Reference::Function(l), Reference::Function(r)) => self.functions.same(l, r),
            (Reference::Global(l), Reference::Global(r)) => self.globals.same(l, r),
            (Reference::Type { ty: l, table: t }, Reference::Type { ty: r, table: u }) => {
                t == u && self.same_type(l, r)
            }
            _ => false,
        }
    }

    /// Returns `true` if two functions are equal byte for byte, except for the indices of paired
    /// parts.
    pub(super) fn same_body(
        &self,
        left: (&Module<'_>, &FunctionBody<'_>),
        right: (&Module<'_>, &FunctionBody<'_>),
    ) -> wasmparser::Result<bool> {
        let (mut l, mut r) = (References::new(left.1)?, References::new(right.1)?);
        let (mut done_left, mut done_right) = (left.1.range().start, right.1.range().start);
        loop {
            let (l, r) = match (l.next()?, r.next()?) {
                (None, None) => break,
                (Some(l), Some(r)) => (l, r),
                _ => return Ok(false),
            };
            let same = left.0.slice(done_left..l.0 + 1) == right.0.slice(done_right..r.0 + 1);
            if !same || !self.same_reference(l.1, r.1) {
                return Ok(false);
            }
            (done_left, done_right) = (l.2, r.2);
        }
        let rest_left = left.0.slice(done_left..left.1.range().end);
        Ok(rest_left == right.0.slice(done_right..right.1.range().end))
    }
}

/// The module that an index belongs to.
#[derive(Clone, Copy)]
enum ModuleSide {
    Left,
    Right,
}

/// The rule for pairing groups of equal keys.
enum GroupRule {
    /// Pair a group only if it has the same size on both sides. Otherwise, it would be unclear
    /// which member is new.
    SameSize,
    /// Pair the members of every group in order. If one side has more members, the rest remain
    /// unpaired.
    AnySize,
}

/// Pairs of indices, one from each side.
pub(super) struct Pairs {
    to_right: Vec<u32>,
    to_left: Vec<u32>,
}

/// Marks an index that has no counterpart.
const NO_INDEX: u32 = u32::MAX;

impl Pairs {
    fn new(left: usize, right: usize) -> Self {
        Self { to_right: vec![NO_INDEX; left], to_left: vec![NO_INDEX; right] }
    }

    /// Pairs two indices if neither has been paired.
    fn pair(&mut self, left: u32, right: u32) {
        let free = (self.to_right.get_mut(left as usize), self.to_left.get_mut(right as usize));
        if let (Some(l @ &mut NO_INDEX), Some(r @ &mut NO_INDEX)) = free {
            (*l, *r) = (right, left);
        }
    }

    fn pair_all(&mut self, places: &[IndexPair]) {
        for (left, right) in places.iter().filter_map(|place| place.left.zip(place.right)) {
            self.pair(left, right);
        }
    }

    /// Pairs the indices of equal keys, in order.
    fn pair_by_key<K: Ord>(
        &mut self,
        mut left: Vec<(K, u32)>,
        mut right: Vec<(K, u32)>,
        groups: GroupRule,
    ) {
        left.sort_unstable();
        right.sort_unstable();
        let mut right = right.chunk_by(|a, b| a.0 == b.0).peekable();
        for group in left.chunk_by(|a, b| a.0 == b.0) {
            while right.next_if(|other| other[0].0 < group[0].0).is_some() {}
            let Some(other) = right.next_if(|other| other[0].0 == group[0].0) else { continue };
            if matches!(groups, GroupRule::AnySize) || group.len() == other.len() {
                group
                    .iter()
                    .zip(other)
                    .for_each(|((_, left), (_, right))| self.pair(*left, *right));
            }
        }
    }

    fn right_of(&self, left: u32) -> Option<u32> {
        self.to_right.get(left as usize).copied().filter(|right| *right != NO_INDEX)
    }

    fn left_of(&self, right: u32) -> Option<u32> {
        self.to_left.get(right as usize).copied().filter(|left| *left != NO_INDEX)
    }

    /// Returns the left index of a pair, which identifies the pair on both sides.
    fn left_index(&self, at: u32, side: ModuleSide) -> Option<u32> {
        match side {
            ModuleSide::Left => self.right_of(at).map(|_| at),
            ModuleSide::Right => self.left_of(at),
        }
    }

    /// Returns the unpaired indices of each side, starting at `left` and `right`.
    fn unpaired(&self, left: u32, right: u32) -> (Vec<u32>, Vec<u32>) {
        let left = (left..self.to_right.len() as u32).filter(|at| self.right_of(*at).is_none());
        let right = (right..self.to_left.len() as u32).filter(|at| self.left_of(*at).is_none());
        (left.collect(), right.collect())
    }

    /// Returns `true` if two indices refer to the same part.
    pub(super) fn same(&self, left: u32, right: u32) -> bool {
        match (self.right_of(left), self.left_of(right)) {
            (Some(found), _) => found == right,
            // Corrupted modules may refer to parts that do not exist.
            (None, None) => {
                left == right && left as usize >= self.to_right.len().min(self.to_left.len())
            }
            (None, Some(_)) => false,
        }
    }

    fn renumbered(&self) -> bool {
        self.to_right.len() != self.to_left.len()
            || self.to_right.iter().enumerate().any(|(l, r)| *r != l as u32)
    }

    /// Returns all indices, starting at `left` and `right`. The indices of the left side come
    /// first, each with its counterpart. Indices that exist only on the right side come last.
    pub(super) fn index_pairs(&self, left: u32, right: u32) -> Vec<IndexPair> {
        let left = (left..self.to_right.len() as u32)
            .map(|at| Sides { left: Some(at), right: self.right_of(at) });
        let right = (right..self.to_left.len() as u32).filter(|at| self.left_of(*at).is_none());
        left.chain(right.map(|at| Sides { left: None, right: Some(at) })).collect()
    }
}

/// Pairs the positions of equal keys. The pairs are in the same order as in [`Pairs::index_pairs`].
pub(super) fn pair_keys<K: Ord + Clone>(left: &[K], right: &[K]) -> Vec<IndexPair> {
    let numbered = |keys: &[K]| keys.iter().cloned().zip(0..).collect();
    let mut pairs = Pairs::new(left.len(), right.len());
    pairs.pair_by_key(numbered(left), numbered(right), GroupRule::AnySize);
    pairs.index_pairs(0, 0)
}

/// Assigns numbers to values. Equal values have the same number.
fn classes<K: Ord>(left: &[K], right: &[K]) -> Sides<Vec<u32>> {
    let mut all: Vec<(&K, usize)> = left.iter().chain(right).zip(0..).collect();
    all.sort_unstable();
    let mut classes = vec![0; all.len()];
    for (class, group) in all.chunk_by(|a, b| a.0 == b.0).enumerate() {
        group.iter().for_each(|(_, at)| classes[*at] = class as u32);
    }
    let right = classes.split_off(left.len());
    Sides { left: classes, right }
}
