import gc

from kiwisolver import Solver, UnsatisfiableConstraint, Variable, strength

x, y = Variable("x"), Variable("y")
solver = Solver()
total = x + 2 * y == 10
solver.addConstraint(total)
solver.addConstraint((x == 0) | "weak")
solver.addEditVariable(y, "strong")
solver.suggestValue(y, 3)
solver.updateVariables()
assert (x.value(), y.value(), (2 * y).value(), (x + y).value()) == (4, 3, 6, 7)
assert "Objective" in solver.dumps()

# The solver throws a C++ exception.
try:
    solver.addConstraint(x + 2 * y == 11)
except UnsatisfiableConstraint:
    solver.reset()
assert not solver.hasConstraint(total)

assert (total.op(), total.strength(), total.violated()) == ("==", strength.required, False)
assert total.expression().constant() == -10
assert {it.variable().name(): it.coefficient() for it in total.expression().terms()} == {"x": 1, "y": 2}
assert strength.weak < strength.medium < strength.strong

# Only the garbage collector can free this cycle.
z = Variable("z")
z.setContext((z + 1 >= 0,))
assert z.context()
del z
assert gc.collect() > 0
