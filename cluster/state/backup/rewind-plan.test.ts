import t from 'tap'
import { planRewind } from './rewind-plan.ts'

t.test('the plan for 5,000 pods is made in slices, and brings each deleted pod back with a new uid', (t) => {
  const pod = { metadata: { uid: 'old', annotations: { filler: 'x'.repeat(2000) } }, spec: {} }
  const value = Buffer.from(JSON.stringify(pod))
  const saved = new Map(
    Array.from({ length: 5000 }, (_, index) => [`/registry/pods/default/p${index}`, value]),
  )
  let uids = 0
  let uidsInSliceMax = 0
  const work = planRewind(new Map(), saved, () => `new-${(uids += 1)}`)
  let step = work.next()
  for (let before = 0; !step.done; step = work.next()) {
    uidsInSliceMax = Math.max(uidsInSliceMax, uids - before)
    before = uids
  }
  t.ok(uidsInSliceMax > 0 && uidsInSliceMax < 500, `${uidsInSliceMax} pods in one slice`)
  const written = step.value.flat().map((write) => JSON.parse(String(write.value)).metadata.uid)
  t.equal(new Set(written).size, 5000)
  t.notOk(written.includes('old'))
  t.end()
})
