import { useSyncExternalStore } from "react";

/** A value that lives outside any component, and that components can follow. */
export interface Store<T> {
  get: () => T;
  set: (value: T) => void;
  subscribe: (listener: () => void) => () => void;
}

export function createStore<T>(initial: T): Store<T> {
  let value = initial;
  const listeners = new Set<() => void>();
  return {
    get: () => value,
    set: (next) => {
      value = next;
      listeners.forEach((listener) => listener());
    },
    subscribe: (listener) => {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
  };
}

export function useStore<T>(store: Store<T>): T {
  return useSyncExternalStore(store.subscribe, store.get);
}

/** A store that the browser keeps, and shares between its tabs. The empty text means "not set". */
export function createSetting(name: string): Store<string> {
  const key = `cairn.${name}`;
  const store = createStore(localStorage.getItem(key) ?? "");
  addEventListener("storage", (event) => {
    if (event.key === key) store.set(event.newValue ?? "");
  });
  return {
    ...store,
    set: (value) => {
      localStorage.setItem(key, value);
      store.set(value);
    },
  };
}
