import * as fc from 'fast-check'
import t from 'tap'
import { type Layers, arbitraryLayers } from './generator.ts'
import { Unpackers } from './unpackers.ts'

t.setTimeout(3_600_000)

t.test('500 fresh images unpack as under containerd', { timeout: 3_600_000 }, async (t) => {
  const unpackers = new Unpackers()
  t.teardown(() => unpackers.close())
  await unpackers.startContainerd()
  const agrees = fc.property(arbitraryLayers, async (one) => {
    const differences = await unpackers.differences(one, await unpackers.treeOfContainerd(one))
    if (differences.length > 0) throw new Error(differences.join('\n'))
  })
  // This image combines two of the deliberate differences from containerd.
  const opaque = { type: 'file', name: 'a/.wh..wh..opq' } as const
  const both: Layers = [[{ type: 'file', name: 'a' }], [{ type: 'directory', name: 'a/a/a' }, opaque]]
  await t.resolves(fc.assert(agrees, { numRuns: 501, examples: [[both]] }))
})
