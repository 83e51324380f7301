/** The annotations with which a test of an application changes how nodes treat that application's objects. */

/** On a Service: a duration such as `1s`, by which every proxy delays the changes of its endpoints. */
export const endpointLagAnnotation = 'skedia.dev/endpoint-lag'

/** On a pod: the kubelet records an Event for each signal with which it stops a container. */
export const recordSignalsAnnotation = 'skedia.dev/record-signals'

/** The reasons of those Events. The message is the name of the signal. */
export const signalReasons = { stop: 'StopSignalSent', kill: 'KillSignalSent' } as const
