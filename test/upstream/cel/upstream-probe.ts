/**
 * Measures CEL expressions on a real kube-apiserver, which reports none of the three figures directly.
 *
 * - The result appears in the error of a failed map lookup.
 * - The estimate follows from the factor by which a rule exceeds the limit, if it applies to enough items.
 * - The cost follows from the item of a list at which the object's cost budget runs out.
 *
 * The definition is written straight to etcd. Its rules then count as stored ones, which may be of any cost
 * and may call the functions that the release does not yet accept in new rules.
 */
import type { CrdSchema } from '../../../lib/api/apiextensions/json-schema.ts'
import { fieldOf, isArray, valueAt } from '../../../lib/api/meta/json.ts'
import { defined } from '../../../lib/platform/assert.ts'
import { type ServerUnderTest, upstreamEtcdUrl } from '../servers.ts'
import {
  estimateMax,
  type CelMeasurement,
  measuredCostMax,
  resultOfError,
  revealingRule,
} from './measurement.ts'
import type { RuleSubject } from './subjects.ts'

const definitions = 'apiextensions.k8s.io/customresourcedefinitions'
const ruleCostMax = 10_000_000
const narrowTicks = 400
const wideTicks = 20_000

interface Cause {
  readonly field: string
  readonly message: string
}

/** `name` must be new to this server. */
export async function measureUpstream(
  server: ServerUnderTest,
  name: string,
  subject: RuleSubject,
  expressions: readonly string[],
): Promise<readonly CelMeasurement[]> {
  const compiling = new UpstreamProbe(server, `compiled${name}`, { schema: subject.schema }, expressions)
  await compiling.install()
  const measurements = [...(await compiling.estimates())]
  await compiling.remove()
  if (subject.value === undefined) return measurements
  const accepted = [...measurements.entries()].filter(([, { result }]) => result !== 'refused')
  const running = new UpstreamProbe(
    server,
    `running${name}`,
    subject,
    accepted.map(([, { expression }]) => expression),
  )
  await running.install()
  for (const [chosen, [index, measurement]] of accepted.entries())
    measurements[index] = { ...measurement, ...(await running.run(chosen)) }
  await running.remove()
  return measurements
}

function rootSchema(properties: Readonly<Record<string, CrdSchema>>): CrdSchema {
  return { type: 'object', properties }
}

function withRules(schema: CrdSchema, rules: readonly string[]): CrdSchema {
  return { ...schema, 'x-kubernetes-validations': rules.map((rule) => ({ rule, message: 'probe' })) }
}

class UpstreamProbe {
  readonly #server: ServerUnderTest
  readonly #plural: string
  readonly #subject: RuleSubject
  readonly #expressions: readonly string[]
  /** How many ticks the budget pays for when no expression runs, by the length of the list of ticks. */
  readonly #idleTicks = new Map<number, number>()

  constructor(server: ServerUnderTest, plural: string, subject: RuleSubject, expressions: readonly string[]) {
    this.#server = server
    this.#plural = plural
    this.#subject = subject
    this.#expressions = expressions
  }

  async install(): Promise<void> {
    const names = {
      plural: this.#plural,
      singular: `a${this.#plural}`,
      kind: this.#kind,
      listKind: `${this.#kind}List`,
    }
    const schema = { openAPIV3Schema: this.#runningSchema() }
    const since = '2020-01-01T00:00:00Z'
    const definition = {
      apiVersion: 'apiextensions.k8s.io/v1',
      kind: 'CustomResourceDefinition',
      metadata: {
        name: `${this.#plural}.example.com`,
        uid: this.#plural,
        generation: 1,
        creationTimestamp: since,
      },
      spec: {
        group: 'example.com',
        scope: 'Cluster',
        names,
        versions: [{ name: 'v1', served: true, storage: true, schema }],
      },
      status: {
        acceptedNames: names,
        storedVersions: ['v1'],
        conditions: [
          {
            type: 'NamesAccepted',
            status: 'True',
            lastTransitionTime: since,
            reason: 'NoConflicts',
            message: 'no conflicts found',
          },
          { type: 'Established', status: 'True', lastTransitionTime: since },
        ],
      },
    }
    await this.#etcd('put', Buffer.from(JSON.stringify(definition)).toString('base64'))
    for (let tries = 0; (await this.#server.send('GET', this.#objects)).status !== 200; tries += 1) {
      if (tries === 300) throw new Error(`kube-apiserver does not serve ${this.#plural}`)
      await this.#server.wait(100)
    }
  }

  remove(): Promise<void> {
    return this.#etcd('deleterange')
  }

  get #kind(): string {
    return this.#plural.toUpperCase()
  }

  get #objects(): string {
    return `/apis/example.com/v1/${this.#plural}`
  }

  async #etcd(method: string, value?: string): Promise<void> {
    const key = btoa(`/registry/${definitions}/${this.#plural}.example.com`)
    const response = await fetch(`${upstreamEtcdUrl}/v3/kv/${method}`, {
      method: 'POST',
      body: JSON.stringify({ key, value }),
    })
    if (!response.ok) throw new Error(`etcd: ${await response.text()}`)
  }

  /** After the chosen expression, padding uses up most of the budget, and each tick then costs 1. */
  #runningSchema(): CrdSchema {
    const { schema, value } = this.#subject
    const rules = this.#expressions.map(revealingRule)
    // The schema has no type, so these rules are not compiled. They are included only so that they count as
    // stored rules.
    if (value === undefined)
      return rootSchema({ spec: withRules({ 'x-kubernetes-preserve-unknown-fields': true }, rules) })
    const properties: Readonly<Record<string, CrdSchema>> = {
      ...schema.properties,
      chosen: { type: 'integer' },
      coarse: { type: 'string' },
      fine: { type: 'string' },
      ticks: { type: 'array', items: withRules({ type: 'boolean' }, ['self']) },
    }
    const guarded = rules.map((rule, index) => `self.chosen != ${index} || ${rule}`)
    const padding = [
      ...Array<string>(10).fill('self.coarse.contains(self.coarse)'),
      'self.fine.contains(self.fine)',
    ]
    return rootSchema({ spec: withRules({ ...schema, properties }, [...guarded, ...padding]) })
  }

  async #causes(...request: Parameters<ServerUnderTest['send']>): Promise<readonly Cause[]> {
    const { status, body } = await this.#server.send(...request)
    if (status === 200 || status === 201) return []
    const causes = valueAt(body, ['details', 'causes'])
    if (status !== 422 || !isArray(causes)) throw new Error(`${status}: ${JSON.stringify(body)}`)
    return causes.map((cause) => ({
      field: String(fieldOf(cause, 'field')),
      message: String(fieldOf(cause, 'message')),
    }))
  }

  /** Adjusts the number of items that each rule applies to, until its factor has six decimals. */
  async estimates(): Promise<readonly CelMeasurement[]> {
    const measured: CelMeasurement[] = []
    const pending = new Map(this.#expressions.map((_, index) => [index, 400_000]))
    while (pending.size > 0) {
      for (const [index, message] of await this.#verdicts(pending)) {
        const expression = defined(this.#expressions[index], 'an expression')
        const items = defined(pending.get(index), 'a number of items')
        const next = nextItemCount(items, message)
        if (next !== undefined) {
          pending.set(index, next)
          continue
        }
        pending.delete(index)
        const isRefused = message.startsWith('Invalid value')
        measured[index] = isRefused
          ? { expression, result: 'refused', message: /(?:failed|error): (.*)/.exec(message)?.[1] }
          : {
              expression,
              estimate: Math.round(Math.min((factorOf(message) * ruleCostMax) / items, estimateMax)),
            }
      }
    }
    return measured
  }

  /** Sends each rule on a list with the given `maxItems`, and returns its error, or '' if it has none. */
  async #verdicts(itemCounts: ReadonlyMap<number, number>): Promise<ReadonlyMap<number, string>> {
    const groups = new Map<number, number[]>()
    for (const [index, items] of itemCounts) groups.set(items, [...(groups.get(items) ?? []), index])
    const lists = [...groups].map(([maxItems, indexes]): [string, CrdSchema] => {
      const rules = indexes.map((index) => revealingRule(defined(this.#expressions[index], 'an expression')))
      return [`g${maxItems}`, { type: 'array', maxItems, items: withRules(this.#subject.schema, rules) }]
    })
    const path = '/spec/versions/0/schema/openAPIV3Schema'
    const causes = await this.#causes(
      'PATCH',
      `/apis/${definitions.replace('/', '/v1/')}/${this.#plural}.example.com?dryRun=All`,
      [{ op: 'replace', path, value: rootSchema(Object.fromEntries(lists)) }],
      { 'content-type': 'application/json-patch+json' },
    )
    const verdicts = new Map([...itemCounts.keys()].map((index) => [index, '']))
    for (const { field, message } of causes.filter((cause) => !cause.message.includes('entire OpenAPIv3'))) {
      const [, items, position] = /\[g(\d+)\]\.items\.x-kubernetes-validations\[(\d+)\]/.exec(field) ?? []
      verdicts.set(
        defined(groups.get(Number(items))?.[Number(position)], `the rule of ${field}: ${message}`),
        message,
      )
    }
    return verdicts
  }

  async run(index: number): Promise<Pick<CelMeasurement, 'result' | 'message' | 'cost'>> {
    const narrow = await this.#create(index, narrowTicks)
    const outcome = resultOfError(narrow.error)
    if (!outcome.result?.startsWith('=')) return outcome
    const last = narrow.cost === undefined ? await this.#create(index, wideTicks) : narrow
    return { ...outcome, cost: Math.min(last.cost ?? Infinity, measuredCostMax) }
  }

  async #create(chosen: number, tickCount: number): Promise<{ error: string; cost: number | undefined }> {
    if (chosen >= 0 && !this.#idleTicks.has(tickCount)) await this.#create(-1, tickCount)
    // `contains` costs a hundredth of the square of the length, and each guard costs 3.
    const spare = ruleCostMax - 10 * (999 ** 2 + 4) - 3 * this.#expressions.length - 10
    const fine = 'a'.repeat(10 * Math.ceil(Math.sqrt(Math.max(0, spare - tickCount + 20))))
    const spec = {
      ...this.#subject.value,
      chosen,
      coarse: 'a'.repeat(9990),
      fine,
      ticks: Array(tickCount).fill(true),
    }
    const object = { apiVersion: 'example.com/v1', kind: this.#kind, metadata: { name: 'probe' }, spec }
    const causes = await this.#causes('POST', `${this.#objects}?dryRun=All&fieldValidation=Ignore`, object)
    const tick = /^spec\.ticks\[(\d+)\]/.exec(causes.at(-1)?.field ?? '')?.[1]
    if (chosen < 0)
      this.#idleTicks.set(tickCount, Number(defined(tick, `a tick in ${JSON.stringify(causes)}`)))
    const error = (causes[0]?.message ?? '').replace(
      /^Invalid value: "object": | evaluating rule: probe$/g,
      '',
    )
    const idle = defined(this.#idleTicks.get(tickCount), 'the idle ticks')
    return { error, cost: tick === undefined ? undefined : idle - Number(tick) }
  }
}

function factorOf(message: string): number {
  if (message === '') return 0
  return message.includes('more than 100x') ? Infinity : Number(/factor of ([\d.]+)x/.exec(message)?.[1])
}

/** Returns undefined if another attempt would not be more exact. */
function nextItemCount(items: number, message: string): number | undefined {
  if (message.startsWith('Invalid value')) return undefined
  const factor = factorOf(message)
  if (factor === 0) return items > ruleCostMax ? undefined : ruleCostMax + 1
  if (factor < 1.5 || items === 1) return undefined
  if (factor === Infinity) return Math.ceil(items / 100)
  // Powers of 1.3 keep the number of lists small, and the factor between 1 and 1.5.
  const wanted = items / (factor - 0.05)
  const next = Math.ceil(wanted < 20 ? wanted : 1.3 ** Math.ceil(Math.log(wanted) / Math.log(1.3)))
  return next < items ? Math.max(1, next) : undefined
}
