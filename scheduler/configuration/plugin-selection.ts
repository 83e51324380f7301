/**
 * Resolves a profile's plugins: the defaults from the catalog, modified by `multiPoint`, and then by each
 * extension point.
 *
 * Source: kubernetes.io/docs/reference/scheduling/config, "Plugins that apply to multiple extension points".
 */
import { type ExtensionPoint, extensionPoints } from '../framework/extension-points.ts'
import { pluginCatalog } from '../plugins/catalog.ts'
import {
  defaultArguments,
  defaultSchedulerName,
  type EnabledPlugin,
  type PluginSelection,
  type SchedulerSettings,
} from './settings.ts'

/** `disabled` may hold `*` for all. */
export interface PluginChange {
  readonly enabled: readonly EnabledPlugin[]
  readonly disabled: readonly string[]
}

/** One profile with every plugin, and no extender. */
export function defaultSchedulerSettings(schedulerName: string = defaultSchedulerName): SchedulerSettings {
  const plugins = selectPlugins(() => ({ enabled: [], disabled: [] }))
  return {
    profiles: [{ schedulerName, percentageOfNodesToScore: 0, plugins, args: defaultArguments }],
    extenders: [],
  }
}

/** Plugins that an extension point enables by name run before those that it gets from `multiPoint`. */
export function selectPlugins(
  changeAt: (point: ExtensionPoint | 'multiPoint') => PluginChange,
): PluginSelection {
  const multiPoint = changeAt('multiPoint')
  const kept = remaining(pluginCatalog, multiPoint).map(
    ({ name, weight = 1 }) => multiPoint.enabled.find((plugin) => plugin.name === name) ?? { name, weight },
  )
  const everywhere = joined(kept, multiPoint.enabled)
  return new Map(
    extensionPoints.map((point) => {
      const change = changeAt(point)
      const inherited = remaining(everywhere, change).filter(({ name }) => pluginsFor(point).includes(name))
      return [point, joined(change.enabled, inherited)]
    }),
  )
}

/** The names of the plugins that can be enabled at `point`. */
export function pluginsFor(point: ExtensionPoint | 'multiPoint'): readonly string[] {
  return pluginCatalog
    .filter(({ points }) => point === 'multiPoint' || points.includes(point))
    .map(({ name }) => name)
}

function remaining<T extends { readonly name: string }>(
  plugins: readonly T[],
  { disabled }: PluginChange,
): readonly T[] {
  return disabled.includes('*') ? [] : plugins.filter(({ name }) => !disabled.includes(name))
}

function joined(first: readonly EnabledPlugin[], more: readonly EnabledPlugin[]): readonly EnabledPlugin[] {
  return [...first, ...more.filter(({ name }) => !first.some((plugin) => plugin.name === name))]
}
