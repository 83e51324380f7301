import t from 'tap'
import { epochMs, podOf } from '../testing/objects.ts'
import { untilAllAvailableMs } from './controller.ts'

t.test('a surge is checked again when the new pod beside an available one becomes available', async (t) => {
  const nowMs = epochMs + 60_000
  const old = podOf({ name: 'old', nodeName: 'n1' })
  const surged = podOf({ name: 'new', nodeName: 'n1', readySinceMs: nowMs })
  t.equal(untilAllAvailableMs([old, surged], 5, nowMs), 5000)
  t.equal(untilAllAvailableMs([old], 5, nowMs), undefined)
})
