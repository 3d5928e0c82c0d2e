// The fetches that `packages/update` moves. Evaluating whole packages would need builds.
(import '../build.jsonnet').sources.pins
