import t from 'tap'
import { pruneAndDefault } from './prune-and-default.ts'

t.test("unknown fields in an embedded resource's metadata are pruned and reported", async (t) => {
  const template = {
    type: 'object',
    'x-kubernetes-embedded-resource': true,
    'x-kubernetes-preserve-unknown-fields': true,
  }
  const unknownFields: string[] = []
  const value = { template: { kind: 'Pod', metadata: { name: 'a', lables: {} } } }
  const pruned = pruneAndDefault(value, { type: 'object', properties: { template } }, true, { unknownFields })
  t.same(pruned, { template: { kind: 'Pod', metadata: { name: 'a' } } })
  t.same(unknownFields, ['template.metadata.lables'])
})
