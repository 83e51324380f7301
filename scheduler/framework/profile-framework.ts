/** Builds the plugins that a profile enables, one instance for all of a plugin's extension points. */
import { assert } from '../../lib/platform/assert.ts'
import type { Profile } from '../configuration/settings.ts'
import { pluginCatalog } from '../plugins/catalog.ts'
import { type FilterRunner, Framework } from './framework.ts'
import type { Handle } from './handle.ts'

/** `shared` is the part of the plugins' handle that all profiles have in common. */
export function frameworkOf(profile: Profile, shared: Omit<Handle, 'args' | 'filters'>): Framework {
  const filters: FilterRunner = {
    filter: (...call) => framework.filter(...call),
    filterWithNominated: (...call) => framework.filterWithNominated(...call),
    adjust: (...call) => framework.adjust(...call),
  }
  const plugins = new Map(
    pluginCatalog.map(({ name, create }) => [name, create({ ...shared, filters, args: profile.args })]),
  )
  const framework: Framework = new Framework({
    clock: shared.clock,
    nominator: shared.nominator,
    pluginsAt: (point) =>
      (profile.plugins.get(point) ?? []).map(({ name, weight }) => {
        const plugin = plugins.get(name)
        assert(plugin !== undefined, `profile ${profile.schedulerName} enables the unknown plugin ${name}`)
        return { plugin, weight }
      }),
  })
  return framework
}
