- name: template
  object:
    apiVersion: v1
    kind: PodTemplate
    template: {metadata: {labels: {app: web}}, spec: {restartPolicy: Always, containers: [{name: c, image: 'web:1'}]}}
  also:
    template.metadata.annotations: [{a b: c}]
    template.spec.priorityClassName: [A B]
    template.spec.runtimeClassName: [A B]
    template.spec.preemptionPolicy: [A]
    template.spec.overhead: [{cpu: '-1'}]
    template.spec.ephemeralContainers: [[{name: e, image: a}]]
- name: controller
  object:
    apiVersion: v1
    kind: ReplicationController
    spec:
      selector: {app: web}
      template: {metadata: {labels: {app: web}}, spec: {restartPolicy: Always, containers: [{name: c, image: 'web:1'}]}}
      replicas: 2
      minReadySeconds: 1
    status: {replicas: 2, fullyLabeledReplicas: 2, readyReplicas: 2, availableReplicas: 2, observedGeneration: 1}
  also:
    spec.template.spec.activeDeadlineSeconds: [1]
    metadata.annotations: [{a: b}]
- name: replica-set
  object:
    apiVersion: apps/v1
    kind: ReplicaSet
    spec:
      selector: {matchLabels: {app: web}}
      template: {metadata: {labels: {app: web}}, spec: {restartPolicy: Always, containers: [{name: c, image: 'web:1'}]}}
      minReadySeconds: 1
      replicas: 2
    status: {replicas: 2, fullyLabeledReplicas: 2, readyReplicas: 2, availableReplicas: 2, observedGeneration: 1}
  also:
    spec.template.spec.activeDeadlineSeconds: [1]
    metadata.annotations: [{a: b}]
- name: deployment
  object:
    apiVersion: apps/v1
    kind: Deployment
    spec:
      selector: {matchLabels: {app: web}}
      template: {metadata: {labels: {app: web}}, spec: {restartPolicy: Always, containers: [{name: c, image: 'web:1'}]}}
      minReadySeconds: 1
      replicas: 2
      revisionHistoryLimit: 1
      progressDeadlineSeconds: 60
      strategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 0, maxUnavailable: 10%}}
    status: {replicas: 2, updatedReplicas: 2, readyReplicas: 2, availableReplicas: 2, unavailableReplicas: 1, collisionCount: 1, observedGeneration: 1}
  also:
    spec.template.spec.activeDeadlineSeconds: [1]
    metadata.annotations: [{a: b}]
- name: daemon-set
  object:
    apiVersion: apps/v1
    kind: DaemonSet
    spec:
      selector: {matchLabels: {app: web}}
      template: {metadata: {labels: {app: web}}, spec: {restartPolicy: Always, containers: [{name: c, image: 'web:1'}]}}
      minReadySeconds: 1
      revisionHistoryLimit: 1
      updateStrategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 0, maxUnavailable: 10%}}
    status: {currentNumberScheduled: 1, numberMisscheduled: 1, desiredNumberScheduled: 1, numberReady: 1, numberAvailable: 1, collisionCount: 1}
  also:
    spec.template.spec.activeDeadlineSeconds: [1]
    metadata.annotations: [{a: b}]
- name: stateful-set
  object:
    apiVersion: apps/v1
    kind: StatefulSet
    spec:
      selector: {matchLabels: {app: web}}
      template: {metadata: {labels: {app: web}}, spec: {restartPolicy: Always, containers: [{name: c, image: 'web:1'}]}}
      minReadySeconds: 1
      replicas: 2
      serviceName: a
      revisionHistoryLimit: 1
      podManagementPolicy: Parallel
      ordinals: {start: 1}
      updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: 1}}
      persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
      volumeClaimTemplates: [{metadata: {name: a}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}]
    status: {replicas: 2, readyReplicas: 2, currentReplicas: 2, updatedReplicas: 2, availableReplicas: 2, collisionCount: 1}
  also:
    spec.template.spec.activeDeadlineSeconds: [1]
    metadata.annotations: [{a: b}]
- name: revision
  object:
    apiVersion: apps/v1
    kind: ControllerRevision
    revision: 1
    data: {a: b}
- name: job
  object:
    apiVersion: batch/v1
    kind: Job
    spec:
      template: {spec: {restartPolicy: Never, containers: [{name: c, image: 'web:1'}]}}
      parallelism: 2
      completions: 2
      backoffLimit: 1
      activeDeadlineSeconds: 1
      ttlSecondsAfterFinished: 1
      suspend: true
      managedBy: example.com/a
      podReplacementPolicy: Failed
    status: {active: 1, ready: 1, succeeded: 1, failed: 1, terminating: 1, startTime: '2025-01-01T00:00:00Z', uncountedTerminatedPods: {succeeded: [a], failed: [other]}}
  also:
    spec.selector: [{matchLabels: {app: web}}]
    spec.manualSelector: [true]
    spec.template.spec.nodeSelector: [{a: b}]
    status.completedIndexes: ['1']
    status.failedIndexes: ['1']
    status.completionTime: ['2025-01-01T00:00:00Z']
    status.conditions: [[{type: Failed, status: 'True'}]]
- name: indexed-job
  object:
    apiVersion: batch/v1
    kind: Job
    spec:
      template: {spec: {restartPolicy: Never, containers: [{name: c, image: 'web:1'}]}}
      completionMode: Indexed
      completions: 4
      parallelism: 4
      backoffLimitPerIndex: 1
      maxFailedIndexes: 1
      successPolicy: {rules: [{succeededIndexes: 0-2, succeededCount: 1}]}
      podFailurePolicy:
        rules:
        - {action: FailIndex, onExitCodes: {containerName: c, operator: In, values: [1, 2]}}
        - {action: Count, onPodConditions: [{type: DisruptionTarget, status: 'True'}]}
    status: {startTime: '2025-01-01T00:00:00Z', completionTime: '2025-01-01T00:00:00Z', completedIndexes: 0-2, failedIndexes: '3', conditions: [{type: SuccessCriteriaMet, status: 'True'}, {type: Complete, status: 'True'}]}
  also:
    status.active: [1]
    status.failedIndexes: ['1', '9']
    spec.podReplacementPolicy: [TerminatingOrFailed]
- name: cron-job
  object:
    apiVersion: batch/v1
    kind: CronJob
    spec:
      schedule: '* * * * *'
      timeZone: UTC
      startingDeadlineSeconds: 1
      concurrencyPolicy: Forbid
      suspend: true
      successfulJobsHistoryLimit: 1
      failedJobsHistoryLimit: 2
      jobTemplate: {spec: {parallelism: 1, template: {spec: {restartPolicy: Never, containers: [{name: c, image: 'web:1'}]}}}}
  also:
    spec.schedule: ['@daily', '@every 1h', '61 * * * *', TZ=UTC * * * * *]
    spec.timeZone: [Local]
    spec.jobTemplate.spec.selector: [{matchLabels: {app: web}}]
    spec.jobTemplate.spec.manualSelector: [true]
- name: budget
  object:
    apiVersion: policy/v1
    kind: PodDisruptionBudget
    spec: {minAvailable: 10%, unhealthyPodEvictionPolicy: AlwaysAllow, selector: {matchExpressions: [{key: a, operator: In, values: [b]}]}}
    status: {disruptionsAllowed: 1, currentHealthy: 1, desiredHealthy: 1, expectedPods: 1, conditions: [{type: Fine, status: 'True', reason: Because, message: text, observedGeneration: 1, lastTransitionTime: '2025-01-01T00:00:00Z'}]}
  also:
    spec.maxUnavailable: [1]
- name: old-autoscaler
  object:
    apiVersion: autoscaling/v1
    kind: HorizontalPodAutoscaler
    spec:
      scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: a}
      minReplicas: 2
      maxReplicas: 3
      targetCPUUtilizationPercentage: 50
    status: {currentReplicas: 1, desiredReplicas: 1}
- name: autoscaler
  updates: false
  object:
    apiVersion: autoscaling/v2
    kind: HorizontalPodAutoscaler
    spec:
      scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: a}
      minReplicas: 2
      maxReplicas: 3
      metrics:
      - {type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 50}}}
      - {type: ContainerResource, containerResource: {name: cpu, container: c, target: {type: AverageValue, averageValue: 1m}}}
      - {type: Pods, pods: {metric: {name: a}, target: {type: AverageValue, averageValue: 1m}}}
      - {type: Object, object: {describedObject: {kind: A, name: a}, metric: {name: a}, target: {type: Value, value: 1m}}}
      - {type: External, external: {metric: {name: a}, target: {type: Value, value: 1m}}}
      behavior: {scaleUp: {stabilizationWindowSeconds: 1, selectPolicy: Min, policies: [{type: Pods, value: 1, periodSeconds: 1}]}}
  also:
    spec.metrics.0.resource.target.averageValue: [1m]
    spec.metrics.4.external.target.averageValue: [1m]
    spec.metrics.2.resource: [{name: cpu}]
