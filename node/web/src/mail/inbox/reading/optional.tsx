import { Component, type ReactNode, Suspense } from "react";

/** Wraps a lazily loaded component, so that the message stays readable if that component cannot be loaded. */
export class Optional extends Component<{ children: ReactNode; fallback?: ReactNode }, { hasFailed: boolean }> {
  state = { hasFailed: false };
  static getDerivedStateFromError = () => ({ hasFailed: true });
  render() {
    return this.state.hasFailed ? null : <Suspense fallback={this.props.fallback}>{this.props.children}</Suspense>;
  }
}
