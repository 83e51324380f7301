/** A `CoreCluster` whose scheduler has read a configuration file. */
import type { Test } from 'tap'
import { SimWorld } from '../../platform/sim/index.ts'
import { parseConfiguration, type SchedulerConfiguration } from '../configuration/configuration-file.ts'
import { CoreCluster } from './core-cluster.ts'

/** `body` is YAML without `apiVersion` and `kind`. Reading a referenced file returns its path. */
export function configurationOf(body: string): SchedulerConfiguration {
  const text = `apiVersion: kubescheduler.config.k8s.io/v1\nkind: KubeSchedulerConfiguration\n${body}`
  return parseConfiguration(text, { readText: (path) => path })
}

/** The cluster ends with the test, which fails if the scheduler has crashed. */
export function configuredCluster(t: Test, body: string, world: SimWorld = new SimWorld(1n)): CoreCluster {
  const cluster = new CoreCluster(world, configurationOf(body).settings)
  t.teardown(async () => {
    await cluster.close()
    if (world.violations.length > 0) throw new Error(JSON.stringify(world.violations))
  })
  return cluster
}
