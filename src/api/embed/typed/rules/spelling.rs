//! Recognizes the shape that release 0.5 has recorded for the same Python code.

use serde_json::Value;

/// See [`paxos_core::replica::service::CommandRules::is_former_spelling`].
pub fn is_former(recorded: &str, own: &str) -> bool {
    let [Ok(recorded), Ok(own)] = [recorded, own].map(serde_json::from_str::<Value>) else { return false };
    recorded.get("grammar").is_none() && own.get("grammar").is_some() && essence(recorded) == essence(own)
}

/// Keeps what all releases write alike.
fn essence(mut shape: Value) -> [Value; 3] {
    let [mut commands, types, mut attributes] = ["commands", "types", "attributes"]
        .map(|key| shape.get_mut(key).map(Value::take).unwrap_or_default());
    for entry in members(&mut attributes, "").filter_map(Value::as_object_mut) {
        entry.retain(|key, _| key != "default" && key != "text");
    }
    let arguments = members(&mut commands, "/choice").flat_map(|one| members(one, "/type/record/fields"));
    // Release 0.5 saw no option in `note: str = None` on Python 3.11 and later.
    for argument in arguments.filter(|one| one["default"] == "null") {
        if let Some(inner) = argument.pointer_mut("/type/option").map(Value::take)
            && let Some(argument) = argument.as_object_mut()
        {
            argument.remove("default");
            argument.insert("type".into(), inner);
        }
    }
    [commands, types, attributes]
}

fn members<'a>(value: &'a mut Value, pointer: &str) -> impl Iterator<Item = &'a mut Value> + use<'a> {
    value.pointer_mut(pointer).and_then(Value::as_object_mut).into_iter().flat_map(|all| all.values_mut())
}

#[cfg(test)]
mod tests {
    use super::is_former;
    use serde_json::{Value, json};

    fn shape(note: Value, marker: &str) -> String {
        let pay = json!({"type": {"record": {"fields": {"note": note}}}});
        json!({"commands": {"choice": {"pay": pay}}, marker: 1}).to_string()
    }

    #[test]
    fn only_the_same_code_keeps_a_record_of_release_0_5() {
        let bare = json!({"type": {"scalar": "str"}, "optional": true});
        let option =
            |default| json!({"type": {"option": {"scalar": "str"}}, "optional": true, "default": default});
        let own = shape(option("null"), "grammar");
        assert!(is_former(&shape(bare.clone(), "state"), &own));
        assert!(is_former(&shape(option("null"), "state"), &own));
        assert!(!is_former(&shape(option("\"\""), "state"), &own));
        assert!(!is_former(&shape(bare, "grammar"), &own));
    }
}
