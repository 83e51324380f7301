import t from 'tap'
import type { Named } from '../persisted.ts'
import type { Node, PersistentVolume, PersistentVolumeClaim, PersistentVolumeSpec } from '../types.ts'
import {
  claimBoundTo,
  findVolumeFor,
  isClaimBound,
  matchesTopologies,
  mismatchOf,
  volumeBoundTo,
  unboundVolume,
} from './volume-binding.ts'

const claim: PersistentVolumeClaim = {
  apiVersion: 'v1',
  kind: 'PersistentVolumeClaim',
  metadata: { name: 'data', namespace: 'shop', uid: 'u1' },
  spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '5Gi' } } },
}
const volume = (name: string, storage: string, spec: PersistentVolumeSpec = {}): Named<PersistentVolume> => ({
  apiVersion: 'v1',
  kind: 'PersistentVolume',
  metadata: { name, labels: { disk: name } },
  spec: { capacity: { storage }, accessModes: ['ReadWriteOnce'], ...spec },
  status: { phase: 'Available' },
})
const node = (name: string): Node => ({
  apiVersion: 'v1',
  kind: 'Node',
  metadata: { name, labels: { 'kubernetes.io/hostname': name, zone: 'a' } },
})
const onlyOn = (name: string): PersistentVolumeSpec => ({
  nodeAffinity: {
    required: {
      nodeSelectorTerms: [
        { matchExpressions: [{ key: 'kubernetes.io/hostname', operator: 'In', values: [name] }] },
      ],
    },
  },
})
const found = (volumes: readonly Named<PersistentVolume>[], wanted = claim, on?: Node) =>
  findVolumeFor(wanted, volumes, { isDelayed: on !== undefined, node: on })?.metadata.name

t.test('a claim gets the smallest volume that fits', (t) => {
  t.equal(found([volume('big', '100Gi'), volume('fits', '6Gi'), volume('small', '4Gi')]), 'fits')
  t.equal(found([volume('b', '5Gi'), volume('a', '5Gi')]), 'a', 'ties are broken by name')
  t.equal(found([volume('small', '4Gi')]), undefined)
  t.end()
})

t.test('matching considers class, volume mode, access modes, selector, phase and deletion', (t) => {
  const fitting = volume('v', '5Gi')
  t.equal(found([fitting]), 'v')
  t.equal(found([volume('v', '5Gi', { storageClassName: 'fast' })]), undefined)
  t.equal(found([volume('v', '5Gi', { volumeMode: 'Block' })]), undefined)
  t.equal(found([volume('v', '5Gi', { accessModes: ['ReadOnlyMany'] })]), undefined)
  t.equal(found([{ ...fitting, status: { phase: 'Released' } }]), undefined)
  t.equal(
    found([{ ...fitting, metadata: { ...fitting.metadata, deletionTimestamp: '2026-01-01T00:00:00Z' } }]),
    undefined,
  )
  const selecting = { ...claim, spec: { ...claim.spec, selector: { matchLabels: { disk: 'w' } } } }
  t.equal(found([fitting, volume('w', '50Gi')], selecting), 'w')
  t.end()
})

t.test('a pre-bound volume is preferred, but not for a claim with the same name and another UID', (t) => {
  const reserved = volume('mine', '50Gi', { claimRef: { namespace: 'shop', name: 'data' } })
  t.equal(found([volume('free', '5Gi'), reserved]), 'mine')
  const former = volume('mine', '50Gi', { claimRef: { namespace: 'shop', name: 'data', uid: 'u0' } })
  t.equal(found([volume('free', '5Gi'), former]), 'free')
  t.end()
})

t.test('with delayed binding, an available volume matches only for a node that can access it', (t) => {
  const local = volume('v', '5Gi', onlyOn('n1'))
  t.equal(findVolumeFor(claim, [local], { isDelayed: true }), undefined)
  t.equal(found([local], claim, node('n1')), 'v')
  t.equal(found([local], claim, node('n2')), undefined)
  t.end()
})

t.test('a mismatch with an explicitly named volume is explained', (t) => {
  t.equal(mismatchOf(volume('v', '1Gi'), claim), 'requested PV is too small')
  t.equal(
    mismatchOf(volume('v', '5Gi', { storageClassName: 'fast' }), claim),
    'storageClassName does not match',
  )
  t.equal(
    mismatchOf(volume('v', '5Gi', { accessModes: ['ReadWriteMany'] }), claim),
    'incompatible accessMode',
  )
  t.equal(mismatchOf(volume('v', '5Gi'), claim), undefined)
  t.end()
})

t.test('binding is idempotent, and unbinding keeps only a reservation made by a user', (t) => {
  const free = volume('v', '5Gi')
  const tied = volumeBoundTo(free, claim)
  t.match(tied.spec?.claimRef, { namespace: 'shop', name: 'data', uid: 'u1' })
  t.equal(volumeBoundTo(tied, claim), tied)
  t.equal(unboundVolume(tied).spec?.claimRef, undefined)
  t.notOk(unboundVolume(tied).metadata.annotations?.['pv.kubernetes.io/bound-by-controller'])
  const bound = claimBoundTo(claim, tied)
  t.ok(isClaimBound(bound))
  t.notOk(isClaimBound(claim))
  t.equal(claimBoundTo(bound, tied), bound)
  const reserved = volume('v', '5Gi', { claimRef: { namespace: 'shop', name: 'data' } })
  t.same(unboundVolume(volumeBoundTo(reserved, claim)).spec?.claimRef, {
    apiVersion: 'v1',
    kind: 'PersistentVolumeClaim',
    namespace: 'shop',
    name: 'data',
  })
  t.end()
})

t.test('one topology term must match fully, and an empty list matches every node', (t) => {
  const inZone = (zone: string) => [{ matchLabelExpressions: [{ key: 'zone', values: [zone] }] }]
  t.ok(matchesTopologies(undefined, node('n1')))
  t.ok(matchesTopologies(inZone('a'), node('n1')))
  t.notOk(matchesTopologies(inZone('b'), node('n1')))
  t.end()
})
