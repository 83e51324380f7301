import t from 'tap'
import { kindCatalog, findKind, findKindByGvk } from './catalog.ts'
import { checkKind } from './testing/kind-conformance.ts'

void t.test('every kind has a unique path and can be looked up by resource and by kind', (t) => {
  const paths = new Set(kindCatalog.map((kind) => `${kind.group}/${kind.version}/${kind.resource}`))
  t.equal(paths.size, kindCatalog.length)
  for (const kind of kindCatalog) {
    t.equal(findKind(kind.group, kind.version, kind.resource), kind)
    t.equal(findKindByGvk(kind.group, kind.version, kind.kind), kind)
  }
  t.end()
})

void t.test('short names are unique, except across versions of one resource', (t) => {
  const owners = new Map<string, string>()
  for (const kind of kindCatalog) {
    for (const name of [...kind.shortNames, kind.singular, kind.resource]) {
      const owner = owners.get(name) ?? kind.resource
      t.equal(owner, kind.resource, name)
      owners.set(name, kind.resource)
    }
  }
  t.end()
})

for (const kind of kindCatalog) {
  void t.test(`${kind.kind} of ${kind.group || 'core'}/${kind.version} satisfies the Kind contract`, (t) =>
    checkKind(t, kind),
  )
}
