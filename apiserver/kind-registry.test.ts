import t from 'tap'
import { customResourceDefinitions } from '../lib/api/apiextensions/custom-resource-definition.ts'
import { kindCatalog } from '../lib/api/catalog.ts'
import { anyKind } from '../lib/api/meta/kind-definition.ts'
import { KindRegistry } from './kind-registry.ts'

const widget = (version: string) => ({
  ...anyKind(customResourceDefinitions),
  group: 'example.test',
  version,
  resource: 'widgets',
  kind: 'Widget',
})

void t.test('custom kinds can be added, changed and removed without affecting built-in kinds', (t) => {
  const kinds = new KindRegistry(kindCatalog)
  const builtIn = kinds.all().length
  const start = kinds.version
  kinds.setCustom('widgets.example.test', [widget('v1'), widget('v2')])
  t.equal(kinds.find('example.test', 'v2', 'widgets')?.kind, 'Widget')
  t.equal(kinds.findByGvk('example.test', 'v1', 'Widget')?.resource, 'widgets')
  t.equal(kinds.all().length, builtIn + 2)
  t.ok(kinds.version > start)
  kinds.setCustom('widgets.example.test', [widget('v2')])
  t.equal(kinds.find('example.test', 'v1', 'widgets'), undefined)
  kinds.setCustom('widgets.example.test', [])
  t.equal(kinds.all().length, builtIn)
  const quiet = kinds.version
  kinds.setCustom('never.example.test', [])
  t.equal(kinds.version, quiet, 'a no-op keeps the version')
  t.end()
})
