//! Copies a syntax tree, and adds assertions that always hold but report that they were evaluated.
//!
//! ```text
//! base { a:: A }  ─▶  base { a:: assert $read(7, 0); A, assert $use(7, self, [A]) }
//! ```

use std::rc::Rc;

use jrsonnet_evaluator::parser::{
    ArgsDesc, AssertStmt, BinaryOpType, BindSpec, CompSpec, Expr, FieldMember, FieldName,
    ForSpecData, IfSpecData, IndexPart, LiteralType, LocExpr, Member, ObjBody, ObjComp, Param,
    ParamsDesc, SliceDesc, Span, Visibility,
};

use crate::record::{Field, Literal, Record};

/// The probes' variables. No file can spell these names.
pub(super) const READ: &str = "$read";
pub(super) const USE: &str = "$use";

/// The usual variables for what a project imports. `packages.patch` reads no field of the project.
const IMPORTED: [&str; 3] = ["assize", "packages", "std"];

pub(super) struct Inserter<'r> {
    record: &'r mut Record,
    /// The positions of the literals around the current expression.
    open: Vec<usize>,
}

impl<'r> Inserter<'r> {
    pub(super) fn new(record: &'r mut Record) -> Self {
        Self { record, open: Vec::new() }
    }

    pub(super) fn expression(&mut self, old: &LocExpr) -> LocExpr {
        let new = match old.expr() {
            Expr::Literal(_) | Expr::Str(_) | Expr::Num(_) | Expr::Var(_) => return old.clone(),
            Expr::Import(_) | Expr::ImportStr(_) | Expr::ImportBin(_) => return old.clone(),
            Expr::Arr(items) => Expr::Arr(self.expressions(items)),
            Expr::ArrComp(item, loops) => Expr::ArrComp(self.expression(item), self.loops(loops)),
            Expr::Obj(body) => Expr::Obj(self.object(body, false)),
            Expr::ObjExtend(base, body) => {
                Expr::ObjExtend(self.expression(base), self.object(body, true))
            }
            Expr::Parened(inner) => Expr::Parened(self.expression(inner)),
            Expr::UnaryOp(operator, inner) => Expr::UnaryOp(*operator, self.expression(inner)),
            Expr::BinaryOp(left, operator, right) => Expr::BinaryOp(
                self.expression(left),
                *operator,
                self.operand(right, *operator == BinaryOpType::Add),
            ),
            Expr::AssertExpr(assertion, rest) => {
                Expr::AssertExpr(self.assertion(assertion), self.expression(rest))
            }
            Expr::LocalExpr(locals, rest) => {
                Expr::LocalExpr(self.locals(locals), self.expression(rest))
            }
            Expr::ErrorStmt(message) => Expr::ErrorStmt(self.expression(message)),
            Expr::Apply(function, arguments, is_strict) => {
                Expr::Apply(self.expression(function), self.arguments(arguments), *is_strict)
            }
            Expr::Index { indexable, parts } => self.index(indexable, parts),
            Expr::Function(parameters, body) => {
                Expr::Function(self.parameters(parameters), self.expression(body))
            }
            Expr::IfElse { cond, cond_then, cond_else } => Expr::IfElse {
                cond: IfSpecData(self.expression(&cond.0)),
                cond_then: self.expression(cond_then),
                cond_else: self.optional(cond_else),
            },
            Expr::Slice(whole, SliceDesc { start, end, step }) => {
                let [start, end, step] = [start, end, step].map(|bound| self.optional(bound));
                Expr::Slice(self.expression(whole), SliceDesc { start, end, step })
            }
        };
        LocExpr::new(new, old.span())
    }

    fn operand(&mut self, old: &LocExpr, is_added: bool) -> LocExpr {
        match old.expr() {
            Expr::Obj(body) => LocExpr::new(Expr::Obj(self.object(body, is_added)), old.span()),
            _ => self.expression(old),
        }
    }

    /// Plain data gets no probes, because a large file has much of it.
    fn object(&mut self, old: &ObjBody, is_added: bool) -> ObjBody {
        let is_setting = |member: &Member| matches!(member, Member::Field(field) if field.plus || field.visibility == Visibility::Hidden);
        match old {
            ObjBody::MemberList(members) if is_added || members.iter().any(is_setting) => {
                ObjBody::MemberList(self.members_with_probes(members))
            }
            ObjBody::MemberList(members) => ObjBody::MemberList(self.members(members)),
            ObjBody::ObjComp(comprehension) => ObjBody::ObjComp(ObjComp {
                pre_locals: self.locals(&comprehension.pre_locals),
                field: self.field(&comprehension.field),
                post_locals: self.locals(&comprehension.post_locals),
                compspecs: self.loops(&comprehension.compspecs),
            }),
        }
    }

    fn members_with_probes(&mut self, old: &[Member]) -> Vec<Member> {
        let position = self.record.literals.len();
        self.record.literals.push(Literal::default());
        self.open.push(position);
        let mut members = self.members(old);
        self.open.pop();

        let literal = &mut self.record.literals[position];
        let number = |position: usize| Expr::Num(position as f64);
        let mut values = Vec::new();
        for member in &mut members {
            let Member::Field(field) = member else { continue };
            literal.size += 1;
            let FieldName::Fixed(name) = &field.name else { continue };
            // Neither a method nor a placeholder sets anything.
            if field.params.is_some()
                || matches!(field.value.expr(), Expr::Function(..) | Expr::ErrorStmt(_))
            {
                continue;
            }
            let at = field.value.span();
            let read = probe(READ, [number(position), number(values.len())], &at);
            values.push(field.value.clone());
            field.value = LocExpr::new(Expr::AssertExpr(read, field.value.clone()), at.clone());
            let name = name.clone();
            literal.fields.push(Field { name, at, appends: field.plus, is_read: false });
        }
        if let Some(at) = values.first().map(LocExpr::span) {
            let arguments = [number(position), Expr::Literal(LiteralType::This), Expr::Arr(values)];
            members.insert(0, Member::AssertStmt(probe(USE, arguments, &at)));
        }
        members
    }

    fn members(&mut self, old: &[Member]) -> Vec<Member> {
        Vec::from_iter(old.iter().map(|member| match member {
            Member::Field(field) => Member::Field(self.field(field)),
            Member::BindStmt(local) => Member::BindStmt(self.local(local)),
            Member::AssertStmt(assertion) => Member::AssertStmt(self.assertion(assertion)),
        }))
    }

    fn field(&mut self, old: &FieldMember) -> FieldMember {
        FieldMember {
            name: match &old.name {
                FieldName::Fixed(name) => FieldName::Fixed(name.clone()),
                FieldName::Dyn(name) => FieldName::Dyn(self.expression(name)),
            },
            params: old.params.as_ref().map(|parameters| self.parameters(parameters)),
            value: self.operand(&old.value, old.plus),
            ..*old
        }
    }

    fn index(&mut self, indexable: &LocExpr, parts: &[IndexPart]) -> Expr {
        let begins_elsewhere = match indexable.expr() {
            Expr::Var(name) => IMPORTED.contains(&name.as_str()),
            other => *other == Expr::Literal(LiteralType::Super),
        };
        parts.iter().skip(begins_elsewhere.into()).for_each(|part| self.mention(&part.value));
        let parts = parts.iter().map(|part| IndexPart { value: self.expression(&part.value) });
        Expr::Index { parts: parts.collect(), indexable: self.expression(indexable) }
    }

    fn arguments(&mut self, old: &ArgsDesc) -> ArgsDesc {
        // `std.get` and its relatives take a field's name second.
        if let Some(second) = old.unnamed.get(1) {
            self.mention(second);
        }
        let named = old.named.iter().map(|(name, value)| (name.clone(), self.expression(value)));
        ArgsDesc { named: named.collect(), unnamed: self.expressions(&old.unnamed) }
    }

    fn mention(&mut self, name: &LocExpr) {
        let Expr::Str(name) = name.expr() else { return };
        self.record.mentions.insert(name.clone());
        for position in &self.open {
            self.record.literals[*position].mentions.insert(name.clone());
        }
    }

    fn expressions(&mut self, old: &[LocExpr]) -> Vec<LocExpr> {
        old.iter().map(|item| self.expression(item)).collect()
    }

    fn optional(&mut self, old: &Option<LocExpr>) -> Option<LocExpr> {
        old.as_ref().map(|present| self.expression(present))
    }

    fn assertion(&mut self, AssertStmt(condition, message): &AssertStmt) -> AssertStmt {
        AssertStmt(self.expression(condition), self.optional(message))
    }

    fn parameters(&mut self, old: &ParamsDesc) -> ParamsDesc {
        let new =
            old.iter().map(|Param(name, default)| Param(name.clone(), self.optional(default)));
        ParamsDesc(Rc::new(new.collect()))
    }

    fn locals(&mut self, old: &[BindSpec]) -> Vec<BindSpec> {
        old.iter().map(|local| self.local(local)).collect()
    }

    fn local(&mut self, old: &BindSpec) -> BindSpec {
        match old {
            BindSpec::Field { into, value } => {
                BindSpec::Field { into: into.clone(), value: self.expression(value) }
            }
            BindSpec::Function { name, params, value } => BindSpec::Function {
                name: name.clone(),
                params: self.parameters(params),
                value: self.expression(value),
            },
        }
    }

    fn loops(&mut self, old: &[CompSpec]) -> Vec<CompSpec> {
        Vec::from_iter(old.iter().map(|clause| match clause {
            CompSpec::IfSpec(IfSpecData(condition)) => {
                CompSpec::IfSpec(IfSpecData(self.expression(condition)))
            }
            CompSpec::ForSpec(ForSpecData(name, items)) => {
                CompSpec::ForSpec(ForSpecData(name.clone(), self.expression(items)))
            }
        }))
    }
}

fn probe<const N: usize>(name: &str, arguments: [Expr; N], at: &Span) -> AssertStmt {
    let located = |expression| LocExpr::new(expression, at.clone());
    let arguments = ArgsDesc::new(arguments.map(located).into(), Vec::new());
    AssertStmt(located(Expr::Apply(located(Expr::Var(name.into())), arguments, false)), None)
}
