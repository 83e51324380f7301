/** Validates the options of a controller test and loads its files, before anything is started. */
import { readManifests } from '../manifests.ts'
import { type Settings, settingsOf } from '../settings.ts'
import { parsePerturbation, perturbationKinds } from './perturbation.ts'
import { readScenario } from './scenario.ts'
import type { ControllerTestOptions, ScenarioStep } from './types.ts'

export interface Config extends ControllerTestOptions {
  /** Step 0 is the controller's startup. */
  readonly steps: readonly ScenarioStep[]
  readonly cluster: Settings
  readonly settleMs: number
  readonly recoveryMs: number
  readonly timeoutMs: number
}

const optionNames: readonly string[] = [
  'controller',
  'scenario',
  'manifests',
  'serviceAccount',
  'invariants',
  'isolation',
  'kubernetesVersion',
  'featureGates',
  'nodes',
  'disableControllers',
  'ignore',
  'faults',
  'only',
  'keepGoing',
  'timeMs',
  'settleMs',
  'recoveryMs',
  'timeoutMs',
  'signal',
  'onProgress',
] satisfies (keyof ControllerTestOptions)[]

export async function configOf(options: ControllerTestOptions): Promise<Config> {
  const {
    controller,
    scenario,
    nodes,
    kubernetesVersion,
    featureGates,
    settleMs = 2000,
    recoveryMs = 5 * settleMs,
    timeoutMs = 60_000,
  } = options
  const { isolation = typeof controller === 'function' ? 'sim' : 'inproc', disableControllers = [] } = options
  const { controllerCatalog } = await import('../../controllers/index.ts')
  const builtIn = new Map(controllerCatalog.map(({ name }) => [shortName(name), name]))
  checkChoices('option', Object.keys(options), optionNames)
  checkChoices('isolation', [isolation], ['inproc', 'sim'])
  checkChoices('fault', options.faults ?? [], perturbationKinds)
  checkChoices('built-in controller', disableControllers.map(shortName), [...builtIn.keys()])
  for (const [name, value] of Object.entries({ settle: settleMs, recovery: recoveryMs, timeout: timeoutMs }))
    if (!(value > 0)) throw new TypeError(`${name} must be a positive duration, found ${value}`)
  for (const rule of options.ignore ?? [])
    if (!/^([A-Z]\w*(:.+)?|\*:.+)$/.test(rule))
      throw new TypeError(`cannot ignore "${rule}": expected Kind or Kind:path, such as Pod:status.phase`)
  const given = typeof scenario === 'string' || scenario instanceof URL ? readScenario(scenario) : scenario
  if (!given?.length) throw new TypeError('the scenario has no steps: expected manifests or scripts')
  const steps = [{ name: 'startup', run: () => {} }, ...given]
  for (const id of options.only ?? []) parsePerturbation(id, steps.length)
  const cluster = {
    ...settingsOf({
      isolation,
      members: 1,
      nodes,
      kubernetesVersion,
      featureGates,
      manifests: readManifests(options.manifests ?? []),
    }),
    controllers: ['*', ...disableControllers.map((name) => `-${builtIn.get(shortName(name))}`)],
  }
  return { ...options, steps, cluster, settleMs, recoveryMs, timeoutMs }
}

function shortName(controller: string): string {
  return controller.replace(/-controller$/, '')
}

function checkChoices(what: string, given: readonly string[], known: readonly string[]): void {
  const unknown = given.find((name) => !known.includes(name))
  if (unknown !== undefined) throw new TypeError(`unknown ${what} "${unknown}": expected ${known.join(', ')}`)
}
