/** Tells the agents what to send, collects what they and the API report, and has the model judge it. */
import type { EndpointSlice } from '../../../lib/api/types.ts'
import { defined } from '../../../lib/platform/assert.ts'
import type { Files } from '../../../lib/platform/files.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import { machineMs } from '../../../lib/platform/node/clock.ts'
import {
  connectionKey,
  type TrafficHistory,
  isInProbeScope,
  isLeak,
  judgeSample,
  listingKey,
  type PodRun,
  propagationMs,
} from './model.ts'
import {
  type AgentRecord,
  planLineOf,
  type TrafficProbe,
  type Received,
  type TrafficSample,
} from './records.ts'

export const trafficNowMs = (): number => Math.floor(machineMs())

export class TrafficOracle {
  readonly history: TrafficHistory = {
    pods: new Map(),
    listings: new Map(),
    exceptions: [],
    failures: new Map(),
  }
  readonly received: Received[] = []
  /** Judged requests. `failed` includes those that the model allows to fail. */
  readonly counts = { answered: 0, failed: 0, refused: 0 }
  /** Nothing before this time is judged. */
  beganMs = Number.POSITIVE_INFINITY
  readonly #files: Files
  readonly #directory: string
  readonly #offsets = new Map<string, number>()
  readonly #plans = new Map<string, string>()
  readonly #probes = new Map<string, TrafficProbe>()
  readonly #latest = new Map<string, TrafficSample>()
  #current: readonly TrafficProbe[] = []
  #unjudged: { readonly sample: TrafficSample; readonly previous: TrafficSample | undefined }[] = []

  constructor(files: Files, directory: string) {
    this.#files = files
    this.#directory = directory
  }

  running(app?: string): readonly PodRun[] {
    return [...this.history.pods.values()].filter(
      (pod) => pod.endedMs > trafficNowMs() && pod.app === (app ?? pod.app),
    )
  }

  send(probes: readonly TrafficProbe[]): void {
    this.#current = probes
    for (const probe of probes) this.#probes.set(probe.id, probe)
    for (const client of new Set(probes.map((probe) => probe.client))) {
      const plan = probes
        .filter((probe) => probe.client === client)
        .map(planLineOf)
        .join('')
      if (this.#plans.get(client) !== plan)
        this.#files.write(`${this.#directory}/${client}.plan`, plan, { mode: 0o644 })
      this.#plans.set(client, plan)
    }
  }

  /** Reads what the agents have written since the last call. */
  collect(): void {
    for (const name of this.#files.list(this.#directory).filter((one) => one.endsWith('.log'))) {
      const path = `${this.#directory}/${name}`
      const position = this.#offsets.get(name) ?? 0
      const length = (this.#files.stat(path)?.sizeBytes ?? 0) - position
      if (length === 0) continue
      const bytes = Buffer.from(this.#files.readBytes(path, { position, length }))
      this.#offsets.set(name, position + bytes.lastIndexOf('\n') + 1)
      for (const line of bytes.toString().split('\n').slice(0, -1)) this.#note(JSON.parse(line))
    }
  }

  noteSlices(slices: readonly EndpointSlice[]): void {
    const listed = new Set<string>()
    for (const { metadata, endpoints } of slices)
      for (const { addresses, conditions } of endpoints ?? [])
        for (const condition of ['ready', 'serving'] as const)
          if (conditions?.[condition])
            listed.add(
              listingKey(`${metadata.labels?.['kubernetes.io/service-name']}`, `${addresses[0]}`, condition),
            )
    const { listings } = this.history
    for (const [key, spans] of listings) {
      const open = spans.find(({ untilMs }) => untilMs === Number.POSITIVE_INFINITY)
      if (open && !listed.delete(key)) open.untilMs = trafficNowMs()
    }
    for (const key of listed)
      listings.set(key, [
        ...(listings.get(key) ?? []),
        { fromMs: trafficNowMs(), untilMs: Number.POSITIVE_INFINITY },
      ])
  }

  /**
   * Returns the probes that have not had their normal result since `sinceMs`. This also detects a client that
   * has stopped sending.
   */
  unsettled(sinceMs: number, hasPolicies = true): readonly string[] {
    const pods = this.running()
    return this.#current
      .map((probe) => {
        if (!pods.some((pod) => isInProbeScope(probe, pod))) return undefined
        const { startMs = 0, answer, error } = this.#latest.get(probe.id) ?? {}
        const isNormal = (answer === undefined) === (hasPolicies && probe.isForbidden === true)
        return startMs > sinceMs && isNormal ? undefined : `${probe.id}: ${answer ?? error}`
      })
      .filter(isDefined)
  }

  /**
   * Judges the requests whose circumstances are known by now. Returns one line for each kind of violation.
   */
  violations(untilMs = trafficNowMs() - propagationMs): readonly string[] {
    const found = new Map<string, string[]>()
    const add = (rule: string, atMs: number, text: string): void => {
      const examples = found.get(rule) ?? []
      examples.push(`at ${atMs - this.beganMs} ms, ${text}`)
      found.set(rule, examples)
    }
    const due = this.#unjudged.filter(({ sample }) => sample.endMs <= untilMs)
    this.#unjudged = this.#unjudged.filter(({ sample }) => sample.endMs > untilMs)
    for (const { sample, previous } of due) {
      const probe = defined(this.#probes.get(sample.probe), 'the probe of a sample')
      const isJudged = sample.startMs > this.beganMs
      if (isJudged) this.counts[sample.answer ? 'answered' : probe.isForbidden ? 'refused' : 'failed'] += 1
      const rule = isJudged ? judgeSample(this.history, probe, sample, previous) : undefined
      if (sample.error && !probe.isForbidden)
        this.history.failures.set(connectionKey(this.history, probe, sample), sample.endMs)
      if (rule === undefined) continue
      const result = `${sample.answer ?? sample.error}, after ${previous?.answer ?? previous?.error}`
      add(
        `${rule} (${probe.way}, ${probe.protocol})`,
        sample.startMs,
        `${probe.id} from port ${sample.port}: ${result}`,
      )
    }
    for (const one of this.received.splice(0))
      if (one.atMs > this.beganMs && isLeak(this.history, one))
        add('a forbidden request got through', one.atMs, `${one.id} received "${one.text}"`)
    return [...found].map(([rule, examples]) => `${rule}, ${examples.length} times; ${examples[0]}`)
  }

  #note(record: AgentRecord): void {
    const never = Number.POSITIVE_INFINITY
    const { pods } = this.history
    switch (record.kind) {
      case 'started':
        pods.set(record.id, {
          ...record,
          addresses: record.addresses.split(','),
          endedMs: never,
          withdrawnMs: never,
        })
        return
      case 'ended':
        defined(pods.get(record.id), 'a pod that has started').endedMs = record.atMs
        return
      case 'received':
        this.received.push(record)
        return
      case 'sample': {
        const previous = record.isFirst ? undefined : this.#latest.get(record.probe)
        this.#unjudged.push({ sample: record, previous })
        this.#latest.set(record.probe, record)
      }
    }
  }
}
