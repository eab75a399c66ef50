use super::*;

#[test]
fn about_half_of_the_clusters_have_nodes_and_replicas() {
    let layouts = (0..1_000).map(|seed| Adversary::new(Chance::new(seed), Scope::default()).cluster.layout);
    let count = layouts.filter(|layout| layout.has_nodes() && layout.has_replicas).count();
    assert!((470..570).contains(&count), "{count}");
}

#[test]
fn the_everyday_faults_exist() {
    assert!(EVERYDAY.iter().all(|name| FAULTS.iter().any(|(known, ..)| known == name)));
}
