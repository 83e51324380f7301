import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import t from 'tap'
import { openingActions } from './manifests.ts'
import type { TimedAction } from './script.ts'
import { Session } from './session.ts'
import { web } from './testing/generated-runs.ts'

const minuteUs = 60_000_000
const timeout = 1_800_000
t.setTimeout(timeout)

setFlagsFromString('--expose-gc')
const collectGarbage: () => void = runInNewContext('gc')

function usedMiB(): number {
  // Array buffers are freed one collection later than their objects.
  collectGarbage()
  collectGarbage()
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  return Math.round((heapUsed + arrayBuffers) / 2 ** 20)
}

/** Every other minute, a machine loses power for ten seconds, and the Deployment is scaled. */
function troubleAt(minute: number): readonly TimedAction[] {
  const atUs = minute * minuteUs
  return [
    { atUs, type: 'command', command: { action: 'power-off', target: `n${(minute % 3) + 1}` } },
    { atUs: atUs + 5_000_000, type: 'scale', object: web, replicas: 2 + (minute % 7) },
    { atUs: atUs + 10_000_000, type: 'command', command: { action: 'heal-all' } },
  ]
}

t.test('memory stays bounded in an hour with faults', { timeout }, async (t) => {
  const session = new Session({ seed: 1, machines: 3 })
  session.start()
  await session.advance({ untilUs: minuteUs, actions: openingActions(3) })
  const samples: number[] = []
  for (let minute = 1; minute < 60; minute += 1) {
    const actions = minute % 2 === 0 ? troubleAt(minute) : []
    const { failure } = await session.advance({ untilUs: (minute + 1) * minuteUs, actions })
    if (failure !== undefined) throw new Error(failure)
    await session.view(false)
    if (minute % 5 === 4) samples.push(usedMiB())
  }
  t.comment(`note: MiB in use after each five minutes: ${samples.join(', ')}`)
  t.ok(
    Math.max(...samples.slice(8)) < 1.15 * Math.max(...samples.slice(0, 8)),
    'the last third needs no more',
  )
  t.ok(Math.max(...samples) < 160, 'the memory of dead processes is freed')
  t.match(session.recording.frames.at(-1), {
    toleratesLosing: 1,
    traffic: { lost: 0 },
    verdict: { violation: null },
  })
})

t.test('history is compacted although no apiserver runs for a minute', { timeout }, async (t) => {
  const session = new Session({ seed: 1, machines: 3 })
  session.start()
  const roundUs = minuteUs / 3
  await session.advance({ untilUs: roundUs, actions: openingActions(3) })
  const samples: number[] = []
  for (let round = 1; round <= 48; round += 1) {
    const atUs = round * roundUs
    const actions: readonly TimedAction[] = [
      { atUs, type: 'command', command: { action: 'power-off', target: `n${(round % 3) + 1}` } },
      { atUs: atUs + roundUs / 2, type: 'command', command: { action: 'heal-all' } },
    ]
    const { failure } = await session.advance({ untilUs: atUs + roundUs, actions })
    if (failure !== undefined) throw new Error(failure)
    await session.view(false)
    collectGarbage()
    collectGarbage()
    samples.push(Math.round(process.memoryUsage().arrayBuffers / 2 ** 20))
  }
  const early = Math.min(...samples.slice(6, 18))
  const late = Math.min(...samples.slice(-12))
  t.comment(`note: buffers need at least ${early} MiB at first, and ${late} MiB after 12 minutes`)
  t.ok(late < 1.5 * early)
})
