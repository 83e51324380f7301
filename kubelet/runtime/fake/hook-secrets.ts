/**
 * Charts such as Argo CD generate passwords in a hook Job. A simulated Job creates no Secret, so the chart's
 * pods would wait forever for variables that no process reads. Pods that Helm does not manage still wait.
 */
import type { Container, Secret } from '../../../lib/api/types.ts'
import type { KubeletPod } from '../../pods/pod.ts'

/** Returns the container without the variables whose Secret is missing. */
export function withoutHookSecrets(
  pod: KubeletPod,
  container: Container,
  findSecret: (name: string) => Secret | undefined,
  warn: (message: string) => void,
): Container {
  if (pod.metadata.labels?.['app.kubernetes.io/managed-by'] !== 'Helm') return container
  const isResolvable = ({
    name,
    optional,
  }: {
    readonly name?: string
    readonly optional?: boolean
  } = {}): boolean => {
    if (name === undefined || optional || findSecret(name) !== undefined) return true
    warn(`secret "${name}" not found; the simulated container starts without it, a real one would not`)
    return false
  }
  return {
    ...container,
    env: container.env?.filter(({ valueFrom }) => isResolvable(valueFrom?.secretKeyRef)),
    envFrom: container.envFrom?.filter(({ secretRef }) => isResolvable(secretRef)),
  }
}
