/** A `SchedulerTestCluster` whose scheduler has read a configuration file. */
import type { Test } from 'tap'
import { parseConfiguration, type SchedulerConfiguration } from '../configuration/configuration-file.ts'
import { SchedulerTestCluster } from './core-cluster.ts'

/** `body` is YAML without `apiVersion` and `kind`. Reading a referenced file returns its path. */
export function schedulerConfigurationOf(body: string): SchedulerConfiguration {
  const text = `apiVersion: kubescheduler.config.k8s.io/v1\nkind: KubeSchedulerConfiguration\n${body}`
  return parseConfiguration(text, { readText: (path) => path })
}

/** Without `body` there is no file. The cluster ends with the test, which fails if the scheduler crashed. */
export function configuredCluster(t: Test, body?: string, seed?: bigint): SchedulerTestCluster {
  const cluster = new SchedulerTestCluster(
    seed,
    body === undefined ? undefined : schedulerConfigurationOf(body).settings,
  )
  t.teardown(() => cluster.close())
  return cluster
}
