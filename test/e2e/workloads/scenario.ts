/** A small cluster with real containers, on which a test applies the files of `manifests/` with kubectl. */
import type { Test } from 'tap'
import { writeLayout } from '../../../kubelet/images/image-build.ts'
import { E2eCluster } from '../cluster.ts'
import { E2eUser } from '../user.ts'
import { debianImage, type ImageName, imagePrograms } from './debian-images.ts'
import { skip } from '../../../lib/platform/testing/skip.ts'

/** The longest steps wait for the 50 s node grace period, or for the next full minute. */
const stepTimeoutMs = 240_000

/** Applies to each test. */
export const scenarioTimeout = { timeout: 1_200_000 }

interface ScenarioOptions {
  readonly name: string
  readonly basePort: number
  readonly nodes: number
  readonly image: ImageName
  /** Extra flags for `skedia up`. */
  readonly flags?: readonly string[]
}

export class WorkloadScenario {
  readonly cluster: E2eCluster
  readonly #user: E2eUser

  private constructor(cluster: E2eCluster) {
    this.cluster = cluster
    this.#user = new E2eUser(cluster)
  }

  /** The cluster is purged when `t` ends. Skips `t` and returns undefined if this machine cannot run it. */
  static async start(
    t: Test,
    { name, basePort, nodes, image, flags = [] }: ScenarioOptions,
  ): Promise<WorkloadScenario | undefined> {
    const cluster = new E2eCluster(name, basePort)
    const programs = ['kubectl', ...Object.values(imagePrograms[image])]
    if ((await cluster.run('which', programs)).code !== 0) {
      skip(t, `needs ${programs.join(', ')}`)
      return undefined
    }
    t.teardown(() => cluster.purge())
    // No DNS server listens at this upstream, so no DNS query leaves the machine.
    await cluster.create(
      '--members=1',
      '--apiservers=1',
      `--nodes=${nodes}`,
      `--dns-upstream=127.0.0.1:${basePort}`,
      '--timeout=110',
      ...flags,
    )
    if (!cluster.hasRealPods) {
      skip(t, `pods are simulated here: ${cluster.file.runtime.reason}`)
      return undefined
    }
    await writeLayout(cluster.platform, `${cluster.dir}/layout`, [debianImage(image)])
    await cluster.mustSkedia('image', 'load', `${cluster.dir}/layout`)
    const scenario = new WorkloadScenario(cluster)
    await scenario.until(/default/, () => scenario.kubectl('get serviceaccount default'))
    return scenario
  }

  /**
   * Splits `words` at spaces and passes `rest` unchanged. Returns the trimmed output.
   * @throws if kubectl fails
   */
  async kubectl(words: string, ...rest: readonly string[]): Promise<string> {
    return (await this.#user.kubectl(...words.split(' '), ...rest)).trim()
  }

  /** Runs a shell command in a pod, `pod/x` or `deploy/x`. */
  exec(target: string, script: string): Promise<string> {
    return this.kubectl(`exec ${target} -- sh -c`, script)
  }

  /** Polls until the output matches. @throws on timeout, with the cluster's pods and events */
  async until(expected: RegExp, probe: () => Promise<string>): Promise<string> {
    try {
      return await this.cluster.waitFor(`output that matches ${expected}`, stepTimeoutMs, async () => {
        const seen = await probe()
        if (!expected.test(seen)) throw new Error(seen)
        return seen
      })
    } catch (error) {
      throw new Error(`${error}\n${await this.kubectl('get pods,events -o wide')}`, { cause: error })
    }
  }

  /** `kubectl wait`, for an object that may not exist yet. */
  async wait(object: string, condition: string): Promise<void> {
    await this.until(/condition met/, () => this.kubectl(`wait ${object} --for=${condition} --timeout=60s`))
  }

  async rolledOut(workload: string): Promise<void> {
    await this.until(/successfully|complete/, () => this.kubectl(`rollout status ${workload} --timeout=60s`))
  }
}

/** The path of a file of `manifests/`. */
export function manifest(name: string): string {
  return `test/e2e/workloads/manifests/${name}.yaml`
}
