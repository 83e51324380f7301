import * as fc from 'fast-check'
import t from 'tap'
import { runs } from '../../platform/testing/runs.ts'
import { kindCatalog } from '../catalog.ts'
import { definitionArbitrary } from '../testing/schema-arbitrary.ts'
import { decodeFields } from './field-decoding.ts'
import { deepClone, deepEqual } from './json.ts'
import { ProtobufError, decodeApiMessage, encodeApiMessage, openEnvelope, sealEnvelope } from './protobuf.ts'
import { definitionByGvk, schemaDefinitionOf } from './schema.ts'

const others = [
  { group: 'policy', version: 'v1', kind: 'Eviction' },
  { group: 'autoscaling', version: 'v1', kind: 'Scale' },
  { group: 'authentication.k8s.io', version: 'v1', kind: 'TokenRequest' },
  { group: '', version: 'v1', kind: 'DeleteOptions' },
  { group: '', version: 'v1', kind: 'Status' },
  { group: '', version: 'v1', kind: 'PodList' },
  { group: 'meta.k8s.io', version: 'v1', kind: 'PartialObjectMetadataList' },
]

void t.test('every kind round-trips through protobuf and the JSON decoder', async (t) => {
  for (const gvk of [...kindCatalog, ...others]) {
    const definition = definitionByGvk(gvk)
    if (definition === undefined) {
      t.fail(`no definition of ${gvk.kind}`)
      continue
    }
    await t.resolves(
      fc.assert(
        fc.property(definitionArbitrary(definition), (object) => {
          const bytes = encodeApiMessage(object, definition)
          if (!deepEqual(decodeApiMessage(bytes, definition), object)) return false
          const copy = deepClone(object)
          return decodeFields(copy, definition).length === 0 && deepEqual(copy, object)
        }),
        { numRuns: runs(40) },
      ),
      `${gvk.group}/${gvk.version} ${gvk.kind}`,
    )
  }
})

void t.test('truncated or corrupted input either decodes or fails cleanly', async (t) => {
  const definition = schemaDefinitionOf('io.k8s.api.core.v1.Pod')
  await fc.assert(
    fc.property(definitionArbitrary(definition), fc.nat(), fc.nat({ max: 255 }), (object, offset, byte) => {
      const bytes = encodeApiMessage(object, definition).slice()
      if (bytes.length === 0) return true
      bytes[offset % bytes.length] = byte
      for (const broken of [bytes, bytes.subarray(0, offset % bytes.length)]) {
        try {
          decodeApiMessage(broken, definition)
        } catch (error) {
          if (!(error instanceof ProtobufError)) return false
        }
      }
      return true
    }),
    { numRuns: runs(100) },
  )
  t.pass('the property holds')
})

void t.test('an envelope records the type of its content', (t) => {
  const raw = new Uint8Array([1, 2, 3])
  const sealed = sealEnvelope({ apiVersion: 'apps/v1', kind: 'Deployment', raw })
  t.same([...sealed.subarray(0, 4)], [0x6b, 0x38, 0x73, 0])
  const opened = openEnvelope(sealed)
  t.match(opened, { apiVersion: 'apps/v1', kind: 'Deployment' })
  t.same([...opened.raw], [1, 2, 3])
  t.throws(() => openEnvelope(new Uint8Array([1, 2, 3, 4])), ProtobufError)
  t.end()
})
