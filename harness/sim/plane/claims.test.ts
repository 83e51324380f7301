import t from 'tap'
import { claimBoundTo, volumeBoundTo } from '../../../api/core/volume-binding.ts'
import type { PersistentVolume, PersistentVolumeClaim } from '../../../api/types.ts'
import { bindingProblem } from './claims.ts'

const claim: PersistentVolumeClaim = {
  apiVersion: 'v1',
  kind: 'PersistentVolumeClaim',
  metadata: { name: 'c', namespace: 'default', uid: 'u' },
}
const volume = (name: string): PersistentVolume => ({
  apiVersion: 'v1',
  kind: 'PersistentVolume',
  metadata: { name },
})

t.test('a claim must be bound, to one volume, and to the one that it names', (t) => {
  const bound = { ...claimBoundTo(claim, volume('a')), status: { phase: 'Bound' } }
  const [a, b] = [volumeBoundTo(volume('a'), claim), volumeBoundTo(volume('b'), claim)]
  t.equal(bindingProblem([bound], [a, volume('b')], ['c']), undefined)
  t.equal(bindingProblem([], [], ['c']), 'claim c is lost')
  t.equal(bindingProblem([bound], [a, b], ['c']), 'claim c is held by 2 volumes')
  t.equal(bindingProblem([bound], [b], ['c']), 'claim c names a, and b holds it')
  t.end()
})
